package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;

import batcher.Batcher;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpResponse;
import java.sql.Connection;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.atomic.AtomicLong;
import java.util.stream.Collectors;
import javax.sql.DataSource;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.boot.hibernate.autoconfigure.HibernateJpaAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DelegatingDataSource;

/** A running shop with a hook between its statements. SPRING_DATASOURCE_URL names a database with empty tables. */
final class TestShop implements BeanPostProcessor {
    interface Hook {
        /** The event is a statement that is about to run, or a "commit" or a "rollback" that the server has done. */
        void on(String event) throws Exception;
    }

    static final String URL = System.getenv("SPRING_DATASOURCE_URL");
    static final boolean IS_MYSQL = !URL.startsWith("jdbc:postgresql:");
    /** These two stand for two processes: they share only the database. */
    static final TestShop SHOP = new TestShop();
    static final TestShop RIVAL = new TestShop();
    private static final Executor THREADS = Executors.newCachedThreadPool();
    private static final AtomicLong IDS = new AtomicLong();
    private static final HttpClient HTTP = HttpClient.newBuilder().version(HttpClient.Version.HTTP_1_1).build();

    final List<String> events = new CopyOnWriteArrayList<>();
    volatile Hook hook = event -> { };
    final ConfigurableApplicationContext context;
    final JdbcTemplate jdbc;

    TestShop(String... arguments) {
        context = new SpringApplicationBuilder(Application.class)
                .properties("server.port=0", "spring.main.banner-mode=off", "logging.level.root=warn",
                        "spring.data.jpa.repositories.enabled=false",
                        "spring.autoconfigure.exclude=" + HibernateJpaAutoConfiguration.class.getName())
                .initializers(starting -> starting.getBeanFactory().addBeanPostProcessor(this))
                .run(arguments);
        jdbc = context.getBean(JdbcTemplate.class);
    }

    static long newId() {
        return IDS.incrementAndGet();
    }

    static long product(int stock, int userLimit) {
        long id = newId();
        RIVAL.jdbc.update("INSERT INTO products (id, stock, user_limit) VALUES (?, ?, ?)", id, stock, userLimit);
        return id;
    }

    static long coupon(long user, boolean isSpent) {
        long id = newId();
        RIVAL.jdbc.update("INSERT INTO coupons VALUES (?, ?, ?)", id, user, isSpent);
        return id;
    }

    static Purchase purchase(long user, long product, int quantity, Long coupon) {
        return new Purchase(user, "key-" + newId(), product, quantity, coupon);
    }

    static Purchase newBuyer(long product) {
        return purchase(newId(), product, 1, null);
    }

    static long number(String sql, Object... values) {
        return RIVAL.jdbc.queryForObject(sql, Long.class, values);
    }

    /** Checks that every table agrees about the units sold. */
    static void assertBooks(long product, long left, long sold) {
        assertEquals(left, number("SELECT stock FROM products WHERE id = ?", product));
        for (String units : List.of(
                "quantity), 0) FROM orders WHERE NOT cancelled AND",
                "bought), 0) FROM user_counts WHERE",
                "-units), 0) FROM stock_log WHERE",
                "quantity), 0) FROM order_items WHERE order_id NOT IN (SELECT id FROM orders WHERE cancelled) AND",
                "CASE event WHEN 'created' THEN quantity ELSE -quantity END), 0)"
                        + " FROM outbox JOIN orders o ON o.id = order_id WHERE")) {
            assertEquals(sold, number("SELECT COALESCE(SUM(" + units + " product_id = ?", product), units);
        }
    }

    static String outcomes(List<Answer> answers) {
        return answers.stream().map(answer -> answer.outcome().name()).collect(Collectors.joining(" "));
    }

    /** Requests have threads of their own, because a hook can send them from within a transaction. */
    Answer buy(Purchase purchase) {
        return CompletableFuture.supplyAsync(() -> context.getBean(Checkout.class).buy(purchase), THREADS).join();
    }

    Answer cancel(long user, long order) {
        return CompletableFuture.supplyAsync(() -> context.getBean(Cancellations.class).cancel(user, order), THREADS).join();
    }

    /** Passes the purchases, which are for one product, to the shop's handler as one batch. */
    List<Answer> buyTogether(Purchase... purchases) {
        PurchaseHandler handler = context.getBean(PurchaseHandler.class);
        return CompletableFuture
                .supplyAsync(() -> Batcher.callTogether(handler, purchases[0].product(), List.of(purchases)), THREADS)
                .join()
                .stream()
                .map(it -> it.exceptionally(failure -> Answer.of(Answer.Outcome.UNKNOWN)).join())
                .toList();
    }

    HttpResponse<String> post(String path, String key) throws Exception {
        URI uri = URI.create("http://127.0.0.1:" + context.getEnvironment().getProperty("local.server.port") + path);
        var request = HttpRequest.newBuilder(uri).header("Idempotency-Key", key).timeout(Duration.ofMinutes(1));
        return HTTP.send(request.POST(HttpRequest.BodyPublishers.noBody()).build(), HttpResponse.BodyHandlers.ofString());
    }

    void reset() {
        hook = event -> { };
        events.clear();
    }

    /** Runs {@code action} at the next event that contains {@code part}. */
    void once(String part, Callable<?> action) {
        AtomicBoolean isDone = new AtomicBoolean();
        hook = event -> {
            if (event.contains(part) && !isDone.getAndSet(true)) {
                action.call();
            }
        };
    }

    /** Returns the verb and the table of each event. */
    String summary() {
        List<String> summary = new ArrayList<>();
        events.forEach(it -> summary.add(it.replaceFirst("(?s)(SELECT|INSERT|UPDATE)(?:.*? FROM| INTO)?( \\w+).*", "$1$2")));
        return String.join(", ", summary);
    }

    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        return !(bean instanceof DataSource pool) ? bean : new DelegatingDataSource(pool) {
            @Override
            public Connection getConnection() throws SQLException {
                return hooked(super.getConnection());
            }
        };
    }

    private Connection hooked(Connection real) {
        Class<?>[] types = {Connection.class};
        return (Connection) Proxy.newProxyInstance(getClass().getClassLoader(), types, (proxy, method, arguments) -> {
            try {
                Object result = method.invoke(real, arguments);
                if (List.of("prepareStatement", "commit", "rollback").contains(method.getName())) {
                    String event = arguments == null ? method.getName() : (String) arguments[0];
                    events.add(event);
                    hook.on(event);
                }
                return result;
            } catch (InvocationTargetException failure) {
                throw failure.getCause();
            }
        });
    }
}
