import java.sql.SQLException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReentrantLock;

/** The products that this process knows to be sold out, with their winners. {@link Fronts#flag} uses them. */
final class SoldOutFlags {
    private static final long LIFETIME_NS = TimeUnit.MILLISECONDS.toNanos(250);
    private static final long LOAD_WAIT_S = 5;

    /** The live orders of a product without stock, from a read that started at {@code readAtNs}. */
    private record Snapshot(long readAtNs, Map<Long, String> orderIdsByUser) {
        /** This depends on the buyer's arrival, so that even a slow read serves those who waited for it. */
        boolean covers(long arrivedAtNs) {
            return arrivedAtNs - readAtNs < LIFETIME_NS;
        }

        Purchase decide(Order order) {
            String id = orderIdsByUser.get(order.user());
            return id == null ? Purchase.SOLD_OUT : Purchase.existing(id);
        }
    }

    private static final class Flag {
        /** It is fair, so that the next reload cannot overtake those who waited for this one. */
        final Lock loading = new ReentrantLock(true);
        /** Null unless the flag is set. */
        volatile Snapshot snapshot;
    }

    private final Map<Long, Flag> flags = new ConcurrentHashMap<>();
    private final Database db;
    private final String stockAndWinners;

    SoldOutFlags(Database db, String stockQuery) {
        this.db = db;
        stockAndWinners = "SELECT s.stock, o.user_id, o.id FROM (" + stockQuery + ") s"
                + " LEFT JOIN orders o ON s.stock = 0 AND o.product_id = ? AND o.live = 1";
    }

    /** Returns the buyer's result if the product's flag is set. An expired flag is reloaded first. */
    Optional<Purchase> check(Order order) throws SQLException {
        Flag flag = flags.get(order.product());
        return flag == null || flag.snapshot == null ? Optional.empty() : decide(flag, order);
    }

    /** Sets the product's flag and returns the buyer's result, unless the database has stock. */
    Optional<Purchase> set(Order order) throws SQLException {
        return decide(flags.computeIfAbsent(order.product(), product -> new Flag()), order);
    }

    /** Call it after a restock has committed. A read in flight then sets a flag that no later buyer can find. */
    void clear(long product) {
        flags.remove(product);
    }

    private Optional<Purchase> decide(Flag flag, Order order) throws SQLException {
        long arrivedAtNs = System.nanoTime();
        Snapshot snapshot = flag.snapshot;
        if (snapshot != null && snapshot.covers(arrivedAtNs)) {
            return Optional.of(snapshot.decide(order));
        }

        if (!acquire(flag.loading)) {
            return Optional.of(Purchase.TRY_AGAIN);
        }
        try {
            // While this thread waited, another may have cleared or loaded the flag.
            if (flags.get(order.product()) != flag) {
                return Optional.empty();
            }
            if (flag.snapshot == null || !flag.snapshot.covers(arrivedAtNs)) {
                flag.snapshot = load(order.product()).orElse(null);
            }
            if (flag.snapshot == null) {
                flags.remove(order.product(), flag);
                return Optional.empty();
            }
            return Optional.of(flag.snapshot.decide(order));
        } finally {
            flag.loading.unlock();
        }
    }

    /**
     * Returns nothing if the product has stock or does not exist. One statement reads one snapshot at any
     * isolation level from READ COMMITTED up, so a stock of 0 comes with the buyer of the last unit.
     */
    private Optional<Snapshot> load(long product) throws SQLException {
        record Row(long stock, long user, String orderId) {}

        try (var tx = db.begin()) {
            long readAtNs = System.nanoTime();
            List<Row> rows = tx.list(row -> new Row(row.getLong(1), row.getLong(2), row.getString(3)),
                    stockAndWinners, product, product);
            if (rows.isEmpty() || rows.get(0).stock() > 0) {
                return Optional.empty();
            }

            Map<Long, String> orderIdsByUser = new HashMap<>();
            for (Row row : rows) {
                if (row.orderId() != null) {
                    orderIdsByUser.put(row.user(), row.orderId());
                }
            }
            return Optional.of(new Snapshot(readAtNs, orderIdsByUser));
        }
    }

    private static boolean acquire(Lock lock) {
        try {
            return lock.tryLock(LOAD_WAIT_S, TimeUnit.SECONDS);
        } catch (InterruptedException interrupted) {
            Thread.currentThread().interrupt();
            return false;
        }
    }
}
