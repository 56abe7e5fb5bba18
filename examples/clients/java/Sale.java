import com.standardwebhooks.Webhook;
import com.standardwebhooks.exceptions.WebhookVerificationException;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.URI;
import java.net.http.HttpHeaders;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import org.openapitools.client.ApiClient;
import org.openapitools.client.ApiException;
import org.openapitools.client.api.CallerApi;
import org.openapitools.client.api.OperatorApi;
import org.openapitools.client.api.PaymentApi;
import org.openapitools.client.model.*;

/**
 * Runs a sale through a client that openapi-generator has built.
 *
 * <p>Arguments: the service's URL, and the URL on which to receive its webhook. The service's own variables
 * FLASHLOCK_OPERATOR_TOKEN and FLASHLOCK_WEBHOOK_SECRET hold the secrets.
 */
public final class Sale {
    private static final int ATTEMPTS_MAX = 30;
    private static final ApiClient CLIENT = new ApiClient();
    /** The JDK's client opens a connection for each concurrent request, which slows the first second of a sale. */
    private static final Semaphore PURCHASE_CONNECTIONS = new Semaphore(256, true);
    /** Each API object has its own connections, so all purchases share this one. */
    private static CallerApi caller;

    public static void main(String[] args) throws Exception {
        String token = System.getenv("FLASHLOCK_OPERATOR_TOKEN");
        CLIENT.updateBaseUri(args[0]);
        // The service responds to a purchase within 10 s. For a shorter timeout, lower its --queue-wait-ms.
        CLIENT.setReadTimeout(Duration.ofSeconds(12));
        CLIENT.setRequestInterceptor(request -> request.header("Authorization", "Bearer " + token));
        caller = new CallerApi(CLIENT);
        BlockingQueue<OrderEvent> events = new LinkedBlockingQueue<>();
        HttpServer receiver = receiveEvents(URI.create(args[1]), events);
        try {
            sell(events);
        } finally {
            receiver.stop(1);
        }
    }

    private static void sell(BlockingQueue<OrderEvent> events) throws Exception {
        Order order = buy(create(StrategyKind.DB_CONDITIONAL_UPDATE, Booking.SYNC), "ann");
        System.out.println("bought: " + order.getStatus());

        PaymentRequest payment = new PaymentRequest().userId("ann").provider("bank").providerTxn(order.getId());
        System.out.println("paid: " + new PaymentApi(CLIENT).payOrder(order.getId(), payment).getOutcome());
        Order refunded = new OperatorApi(CLIENT).refundOrder(order.getId(), new RefundRequest());
        System.out.println("refunded: " + refunded.getStatus());

        // With async booking, the response is 202, and the order can still be rejected.
        Order queued = buy(create(StrategyKind.REDIS_LUA, Booking.ASYNC), "bob");
        System.out.println("queued: " + queued.getStatus());
        for (int poll = 0; poll < ATTEMPTS_MAX && queued.getStatus() == OrderState.ACCEPTED; poll++) {
            Thread.sleep(200);
            queued = caller.readOrder(queued.getId(), "bob");
        }
        System.out.println("polled: " + queued.getStatus());

        for (OrderEvent event; (event = events.poll(1, TimeUnit.MINUTES)) != null; ) {
            if (event.getType() == OrderEvent.TypeEnum.ORDER_CLOSED && event.getData().getId().equals(order.getId())) {
                System.out.println("verified: " + event.getType());
                return;
            }
        }
        throw new IllegalStateException("the refund's event did not arrive");
    }

    private static UUID create(StrategyKind strategy, Booking booking) throws ApiException {
        List<SkuStock> skus = List.of(new SkuStock().sku("tea").stock(100L));
        NewActivity settings = new NewActivity().strategy(strategy).booking(booking).skus(skus);
        return new OperatorApi(CLIENT).createActivity(settings).getId();
    }

    private static Order purchase(UUID activity, String key, PurchaseRequest cart) throws Exception {
        PURCHASE_CONNECTIONS.acquire();
        try {
            return caller.purchase(activity, key, cart);
        } finally {
            PURCHASE_CONNECTIONS.release();
        }
    }

    /** Repeats the request with the same idempotency key until it is decided. */
    private static Order buy(UUID activity, String user) throws Exception {
        PurchaseRequest cart = new PurchaseRequest().userId(user).addLinesItem(new Line().sku("tea").quantity(1L));
        String key = UUID.randomUUID().toString();
        for (int attempt = 1; ; attempt++) {
            try {
                return purchase(activity, key, cart);
            } catch (ApiException error) {
                boolean isUndecided = error.getCode() == 0 || error.getCode() >= 500
                        || error.getCode() == 408 || error.getCode() == 429;
                if (!isUndecided || attempt == ATTEMPTS_MAX) {
                    throw error;
                }
                System.out.println("retrying after: " + cause(error));
                HttpHeaders headers = error.getResponseHeaders();
                TimeUnit.SECONDS.sleep(headers == null ? 1 : headers.firstValueAsLong("Retry-After").orElse(1));
            }
        }
    }

    /** A lost connection or a proxy's error page has no problem type. */
    private static Object cause(ApiException error) {
        try {
            return CLIENT.getObjectMapper().readValue(error.getResponseBody(), Problem.class).getType();
        } catch (IOException | IllegalArgumentException notAProblem) {
            return error.getMessage();
        }
    }

    /** A real receiver would store each event before it responds, and skip a repeated {@code webhook-id}. */
    private static HttpServer receiveEvents(URI url, BlockingQueue<OrderEvent> events) throws Exception {
        Webhook webhook = new Webhook(System.getenv("FLASHLOCK_WEBHOOK_SECRET"));
        HttpServer server = HttpServer.create(new InetSocketAddress(url.getHost(), url.getPort()), 0);
        server.createContext("/", exchange -> {
            try (exchange) {
                String body = new String(exchange.getRequestBody().readAllBytes(), StandardCharsets.UTF_8);
                int status = 204;
                try {
                    webhook.verify(body, HttpHeaders.of(exchange.getRequestHeaders(), (name, value) -> true));
                    events.add(CLIENT.getObjectMapper().readValue(body, OrderEvent.class));
                } catch (WebhookVerificationException forged) {
                    status = 401;
                }
                exchange.sendResponseHeaders(status, -1);
            }
        });
        server.start();
        return server;
    }
}
