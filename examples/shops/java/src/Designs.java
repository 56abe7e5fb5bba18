import java.sql.SQLException;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/**
 * The deductions, which each book one unit. One of the {@link Fronts} decides which buyers reach them.
 * Leaving a {@code try} block without a commit rolls its transaction back.
 * A user's second live order violates a unique key, which {@link Shop#buy} handles.
 */
final class Designs {
    static final int BUCKETS = 16;
    static final long WAIT_S = 10;

    private static final Logger LOG = LoggerFactory.getLogger(Designs.class);
    private static final String TAKE_UNIT = "UPDATE products SET stock = stock - 1 WHERE id = ? AND stock > 0";

    private final Database db;
    private final RedissonClient redis;
    private final AtomicLong lockOwners = new AtomicLong();

    Designs(Database db, RedissonClient redis) {
        this.db = db;
        this.redis = redis;
    }

    /** The update checks and deducts atomically. Its row lock lasts through both inserts and the commit. */
    Purchase updateFirst(Order order) throws SQLException {
        try (var tx = db.begin()) {
            if (tx.update(TAKE_UNIT, order.product()) == 0) {
                return Purchase.SOLD_OUT;
            }
            insertOrderAndEvent(tx, order);
            tx.commit();
            return Purchase.created(order);
        }
    }

    /** The same statements, but the row lock lasts only for the commit. A refusal rolls back two inserts. */
    Purchase updateLast(Order order) throws SQLException {
        try (var tx = db.begin()) {
            insertOrderAndEvent(tx, order);
            if (tx.update(TAKE_UNIT, order.product()) == 0) {
                return Purchase.SOLD_OUT;
            }
            tx.commit();
            return Purchase.created(order);
        }
    }

    /** Locks the row while reading it, so that a check in Java stays true until the commit. */
    Purchase forUpdate(Order order) throws SQLException {
        try (var tx = db.begin()) {
            long stock = tx.number("SELECT stock FROM products WHERE id = ? FOR UPDATE", order.product()).orElse(0L);
            if (stock == 0) {
                return Purchase.SOLD_OUT;
            }
            tx.update("UPDATE products SET stock = ? WHERE id = ?", stock - 1, order.product());
            insertOrderAndEvent(tx, order);
            tx.commit();
            return Purchase.created(order);
        }
    }

    /** Reads without a lock, and writes only if the version is unchanged. Each sale makes all other buyers retry. */
    Purchase version(Order order) throws SQLException {
        record Product(long stock, long version) {}

        long start = System.nanoTime();
        while (System.nanoTime() - start < TimeUnit.SECONDS.toNanos(WAIT_S)) {
            // Each attempt needs a new transaction, because REPEATABLE READ would return the old version again.
            try (var tx = db.begin()) {
                Optional<Product> read = tx.query(row -> new Product(row.getLong(1), row.getLong(2)),
                        "SELECT stock, version FROM products WHERE id = ?", order.product());
                if (read.isEmpty() || read.get().stock() == 0) {
                    return Purchase.SOLD_OUT;
                }
                if (tx.update("UPDATE products SET stock = ?, version = version + 1 WHERE id = ? AND version = ?",
                        read.get().stock() - 1, order.product(), read.get().version()) == 1) {
                    insertOrderAndEvent(tx, order);
                    tx.commit();
                    return Purchase.created(order);
                }
            }
        }
        return Purchase.TRY_AGAIN;
    }

    /** {@link #updateFirst} on one of 16 rows. The product is sold out only if one read finds all of them empty. */
    Purchase buckets(Order order) throws SQLException {
        Optional<Long> bucket = Optional.of(homeBucket(order));
        while (bucket.isPresent()) {
            // Each bucket needs a new transaction. Under REPEATABLE READ, the update keeps its lock even on
            // an empty bucket, so buyers who went on to each other's buckets would deadlock.
            try (var tx = db.begin()) {
                if (tx.update("UPDATE buckets SET stock = stock - 1 WHERE product_id = ? AND bucket = ? AND stock > 0",
                        order.product(), bucket.get()) == 1) {
                    insertOrderAndEvent(tx, order);
                    tx.commit();
                    return Purchase.created(order);
                }
                bucket = tx.number("SELECT bucket FROM buckets WHERE product_id = ? AND stock > 0"
                        + " ORDER BY RAND() LIMIT 1", order.product());
            }
        }
        return Purchase.SOLD_OUT;
    }

    /**
     * Reads, checks and writes under a Redisson lock, which is released after the commit. A pause or a Redis
     * failover can give the lock to two buyers, so the update must still be conditional.
     */
    Purchase redisLock(Order order) throws SQLException {
        RLock lock = redis.getLock("lock:product:" + order.product());
        // The owner is this request. With the default, a pooled thread would re-enter and prolong a lock
        // that a lost reply had left behind. The lease of -1 enables the watchdog.
        long owner = lockOwners.incrementAndGet();
        if (!lock.tryLockAsync(WAIT_S, -1, TimeUnit.SECONDS, owner).toCompletableFuture().join()) {
            return Purchase.TRY_AGAIN;
        }
        try (var tx = db.begin()) {
            long stock = tx.number("SELECT stock FROM products WHERE id = ?", order.product()).orElse(0L);
            if (stock == 0 || tx.update(TAKE_UNIT, order.product()) == 0) {
                return Purchase.SOLD_OUT;
            }
            insertOrderAndEvent(tx, order);
            tx.commit();
            return Purchase.created(order);
        } finally {
            unlock(lock, owner);
        }
    }

    /**
     * Only inserts, because {@link Fronts#lua} has deducted in Redis. The database does not check the stock:
     * if Redis loses a deduction in a failover or a restart, this design oversells.
     */
    Purchase lua(Order order) throws SQLException {
        try (var tx = db.begin()) {
            insertOrderAndEvent(tx, order);
            tx.commit();
            return Purchase.created(order);
        }
    }

    /**
     * {@link #updateFirst} in one request, so the row lock spans no round trip. Each insert depends on the row
     * count of the statement before it. After an error, the server skips the remaining statements and the commit.
     */
    Purchase oneRequest(Order order) throws SQLException {
        try (var tx = db.begin()) {
            int taken = tx.updateAndCommit("""
                    UPDATE products SET stock = stock - 1 WHERE id = ? AND stock > 0;
                    INSERT INTO orders (id, product_id, user_id) SELECT ?, ?, ? FROM DUAL WHERE ROW_COUNT() = 1;
                    INSERT INTO outbox (order_id, event) SELECT ?, 'created' FROM DUAL WHERE ROW_COUNT() = 1""",
                    order.product(), order.id(), order.product(), order.user(), order.id());
            return taken == 0 ? Purchase.SOLD_OUT : Purchase.created(order);
        }
    }

    static long homeBucket(Order order) {
        return Math.floorMod(order.user(), BUCKETS);
    }

    static void insertOrderAndEvent(Database.Transaction tx, Order order) throws SQLException {
        tx.update("INSERT INTO orders (id, product_id, user_id) VALUES (?, ?, ?)",
                order.id(), order.product(), order.user());
        tx.update("INSERT INTO outbox (order_id, event) VALUES (?, 'created')", order.id());
    }

    /** A failed unlock must not hide a committed order. The lock then expires with its lease. */
    private static void unlock(RLock lock, long owner) {
        try {
            lock.unlockAsync(owner).toCompletableFuture().join();
        } catch (RuntimeException failure) {
            LOG.warn("Could not release {}: {}", lock.getName(), failure.toString());
        }
    }
}
