package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static shop.TestShop.*;

import ch.qos.logback.classic.Logger;
import ch.qos.logback.classic.spi.ILoggingEvent;
import ch.qos.logback.core.read.ListAppender;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executors;
import java.util.stream.Stream;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.slf4j.LoggerFactory;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.support.TransactionTemplate;

/** The batcher among Spring's transactions, threads and connections. */
class SpringTest {
    private final long product = product(1, 1);

    @BeforeEach
    void reset() {
        SHOP.reset();
    }

    @Test
    void buyingInAnActiveOrSuspendedTransactionFailsWithTheReason() {
        Checkout checkout = SHOP.context.getBean(Checkout.class);
        var manager = SHOP.context.getBean(PlatformTransactionManager.class);
        for (Propagation propagation : Set.of(Propagation.REQUIRED, Propagation.NOT_SUPPORTED)) {
            var inner = new TransactionTemplate(manager);
            inner.setPropagationBehavior(propagation.value());
            var error = assertThrows(IllegalStateException.class, () -> new TransactionTemplate(manager)
                    .execute(outer -> inner.execute(status -> checkout.buy(newBuyer(product)))));
            assertTrue(error.getMessage().contains("@Transactional"), error.getMessage());
        }
        assertEquals("rollback, rollback", SHOP.summary());
    }

    @Test
    void buyingWithJpasDefaultsFailsWithTheSettingThatRepairsIt() throws Exception {
        String withJpa = "--spring.autoconfigure.exclude=";
        String path = "/orders?user=" + newId() + "&product=" + product;
        TestShop openInView = new TestShop(withJpa);
        try (openInView.context) {
            var log = new ListAppender<ILoggingEvent>();
            log.start();
            ((Logger) LoggerFactory.getLogger(OrderController.class)).addAppender(log);
            assertEquals(500, openInView.post(path, "k").statusCode());
            assertTrue(log.list.get(0).getThrowableProxy().getMessage().contains("spring.jpa.open-in-view=false"));
        }

        TestShop repaired = new TestShop(withJpa, "--spring.jpa.open-in-view=false");
        try (repaired.context) {
            assertEquals(201, repaired.post(path, "k").statusCode());
        }
        assertBooks(product, 0, 1);
    }

    @Test
    void twoThousandProductsSellOnEightThreads() throws Exception {
        var purchases = Stream.generate(() -> newBuyer(product(1, 1))).limit(2000).toList();
        Set<Thread> workers = ConcurrentHashMap.newKeySet();
        SHOP.hook = event -> {
            workers.add(Thread.currentThread());
            SHOP.events.clear();
        };

        var callers = Executors.newFixedThreadPool(32);
        var answers = callers.invokeAll(purchases.stream().<Callable<Answer>>map(it -> () -> SHOP.buy(it)).toList());
        callers.shutdown();
        for (var answer : answers) {
            assertEquals(Answer.Outcome.CREATED, answer.get().outcome());
        }
        assertEquals(8, workers.size());
    }
}
