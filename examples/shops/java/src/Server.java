import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.sql.SQLException;
import java.util.List;
import java.util.Locale;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.redisson.Redisson;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Reads the configuration and serves the shop over HTTP. README.md lists the variables and the routes. */
public final class Server {
    private static final Logger LOG = LoggerFactory.getLogger(Server.class);
    /** This is Tomcat's default. */
    private static final int THREADS = 200;
    /** A request that has waited this long for a thread receives 503. */
    private static final long QUEUE_WAIT_NS = TimeUnit.SECONDS.toNanos(5);
    private static final ThreadLocal<Long> QUEUED_AT_NS = new ThreadLocal<>();
    private static final int BACKLOG = 1024;
    /** The longest time for which a dead process keeps a Redis lock. Redisson's default is 30 seconds. */
    private static final long LOCK_LEASE_MS = 5000;
    private static final Pattern BOOKS = Pattern.compile("GET /products/(\\d{1,18})");
    private static final Pattern ORDER_ACTION = Pattern.compile("POST /orders/([0-9a-f]{32})/(cancel|pay)");

    private record Response(int status, String json) {
        static final Response NOT_FOUND = of(404, "error", "not found");
        static final Response TRY_AGAIN = of(503, "error", "try again");

        /** The key and the value must not need escaping. */
        static Response of(int status, String key, String value) {
            return new Response(status, "{\"" + key + "\":\"" + value + "\"}");
        }
    }

    private static final class BadRequest extends Exception {
        private static final long serialVersionUID = 1;

        BadRequest(String message) {
            super(message);
        }
    }

    private final Shop shop;

    private Server(Shop shop) {
        this.shop = shop;
    }

    public static void main(String[] args) {
        try {
            start();
        } catch (IOException | RuntimeException failure) {
            LOG.error("The shop could not start", failure);
            System.exit(1); // Redisson's threads would keep the process alive.
        }
    }

    private static void start() throws IOException {
        String[] names = env("DESIGN", "update-last").split(",", -1);
        String[] ports = env("PORT", "8080").split(",", -1);
        if (ports.length != names.length) {
            throw new IllegalArgumentException("PORT must have one port for each DESIGN");
        }
        List<Design> designs = Stream.of(names).map(Design::parse).toList();

        int poolSize = Integer.parseInt(env("POOL_SIZE", "32"));
        boolean needsMultiQueries = designs.stream().anyMatch(Design::needsMultiQueries);
        Database db = new Database(requiredEnv("JDBC_URL"), poolSize, needsMultiQueries);
        boolean needsRedis = designs.stream().anyMatch(Design::needsRedis);
        RedissonClient redis = needsRedis ? connectToRedis(requiredEnv("REDIS_URL")) : null;

        // Without this, Nagle's algorithm delays each response's body by about 40 ms.
        System.setProperty("sun.net.httpserver.nodelay", "true");
        // The default of 200 would close most keep-alive connections during a spike.
        System.setProperty("sun.net.httpserver.maxIdleConnections", "10000");
        Executor threads = requestThreads();
        for (int i = 0; i < names.length; i++) {
            Server server = new Server(new Shop(designs.get(i), db, redis));
            InetSocketAddress address = new InetSocketAddress("127.0.0.1", Integer.parseInt(ports[i]));
            HttpServer http = HttpServer.create(address, BACKLOG);
            http.createContext("/", server::handle);
            http.setExecutor(threads);
            http.start();
            LOG.info("Selling with {} on http://127.0.0.1:{}", names[i], http.getAddress().getPort());
        }
    }

    /** Returns a thread pool that records when each request was queued. */
    private static Executor requestThreads() {
        Executor threads = Executors.newFixedThreadPool(THREADS);
        return request -> {
            long queuedAt = System.nanoTime();
            threads.execute(() -> {
                QUEUED_AT_NS.set(queuedAt);
                request.run();
            });
        };
    }

    private static RedissonClient connectToRedis(String url) {
        Config config = new Config();
        config.setLockWatchdogTimeout(LOCK_LEASE_MS);
        config.useSingleServer().setAddress(url);
        return Redisson.create(config);
    }

    private static String env(String name, String fallback) {
        return System.getenv().getOrDefault(name, fallback);
    }

    private static String requiredEnv(String name) {
        return Objects.requireNonNull(System.getenv(name), name + " is not set");
    }

    private void handle(HttpExchange exchange) throws IOException {
        Response response;
        try {
            boolean isOverdue = System.nanoTime() - QUEUED_AT_NS.get() > QUEUE_WAIT_NS;
            response = isOverdue ? Response.TRY_AGAIN : route(exchange);
        } catch (BadRequest failure) {
            response = Response.of(400, "error", failure.getMessage());
        } catch (SQLException | RuntimeException failure) {
            if (failure instanceof SQLException refusal && Database.isBusy(refusal)) {
                response = Response.TRY_AGAIN;
            } else {
                LOG.error("{} {} failed", exchange.getRequestMethod(), exchange.getRequestURI(), failure);
                response = Response.of(500, "error", "outcome unknown");
            }
        }

        try (exchange) {
            byte[] body = response.json().getBytes(StandardCharsets.UTF_8);
            exchange.getResponseHeaders().set("Content-Type", "application/json");
            if (response.equals(Response.TRY_AGAIN)) {
                exchange.getResponseHeaders().set("Retry-After", "1");
            }
            exchange.sendResponseHeaders(response.status(), body.length);
            exchange.getResponseBody().write(body);
        }
    }

    private Response route(HttpExchange exchange) throws BadRequest, SQLException {
        String request = exchange.getRequestMethod() + " " + exchange.getRequestURI().getPath();
        if (request.equals("POST /orders")) {
            return respond(shop.buy(parameter(exchange, "product"), parameter(exchange, "user")));
        }
        if (request.equals("POST /products")) {
            long stock = parameter(exchange, "stock");
            if (stock > Integer.MAX_VALUE) {
                throw new BadRequest("stock must be at most " + Integer.MAX_VALUE);
            }
            return new Response(201, "{\"product\":" + shop.createProduct((int) stock) + "}");
        }

        Matcher action = ORDER_ACTION.matcher(request);
        if (action.matches()) {
            return action.group(2).equals("pay")
                    ? respond(shop.pay(action.group(1)), Shop.State.PAID)
                    : respond(shop.cancel(action.group(1)), Shop.State.CANCELLED);
        }
        Matcher books = BOOKS.matcher(request);
        if (books.matches()) {
            return shop.books(Long.parseLong(books.group(1))).map(Server::respond).orElse(Response.NOT_FOUND);
        }
        return request.equals("GET /health") ? Response.of(200, "status", "ok") : Response.NOT_FOUND;
    }

    private static Response respond(Purchase purchase) {
        return switch (purchase.outcome()) {
            case CREATED -> Response.of(201, "order", purchase.orderId());
            case EXISTING -> Response.of(200, "order", purchase.orderId());
            case SOLD_OUT -> Response.of(409, "error", "sold out");
            case TRY_AGAIN -> Response.TRY_AGAIN;
        };
    }

    private static Response respond(Optional<Shop.State> actual, Shop.State wanted) {
        return actual
                .map(state -> Response.of(state == wanted ? 200 : 409, "state", state.name().toLowerCase(Locale.ROOT)))
                .orElse(Response.NOT_FOUND);
    }

    private static Response respond(Shop.Books books) {
        return new Response(200, String.format(Locale.ROOT, "{\"left\":%d,\"sold\":%d,\"payments\":%d}",
                books.left(), books.sold(), books.payments()));
    }

    private static long parameter(HttpExchange exchange, String name) throws BadRequest {
        for (String pair : Objects.requireNonNullElse(exchange.getRequestURI().getQuery(), "").split("&")) {
            if (pair.startsWith(name + "=")) {
                try {
                    long value = Long.parseLong(pair.substring(name.length() + 1));
                    if (value >= 0) {
                        return value;
                    }
                } catch (NumberFormatException malformed) {
                    break;
                }
            }
        }
        throw new BadRequest(name + " must be a non-negative integer");
    }
}
