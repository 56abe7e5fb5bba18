import java.sql.SQLException;
import java.util.Optional;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** The fronts, which refuse losers cheaply and pass the other buyers to a deduction of {@link Designs}. */
final class Fronts {
    private static final Logger LOG = LoggerFactory.getLogger(Fronts.class);
    private static final String LIVE_ORDER = "SELECT id FROM orders WHERE product_id = ? AND user_id = ? AND live = 1";

    interface Deduction {
        Purchase run(Order order) throws SQLException;
    }

    private final Database db;
    private final String stockAndOrder;
    private final SoldOutFlags flags;
    private final RedisStock redisStock;

    Fronts(Database db, String stockQuery, SoldOutFlags flags, RedisStock redisStock) {
        this.db = db;
        this.flags = flags;
        this.redisStock = redisStock;
        stockAndOrder = "SELECT (" + stockQuery + "), (" + LIVE_ORDER + ")";
    }

    /** Every buyer runs the deduction. */
    Purchase none(Order order, Deduction deduction) throws SQLException {
        return confirmRefusal(order, deduction.run(order));
    }

    /**
     * A read without a lock is all that a loser costs. The stock and the user's order come from one snapshot,
     * so the buyer of the last unit never receives "sold out" on a retry.
     */
    Purchase read(Order order, Deduction deduction) throws SQLException {
        record Snapshot(long stock, String orderId) {}

        // The read has its own transaction: MariaDB refuses to update a row that has changed since the snapshot.
        try (var tx = db.begin()) {
            Snapshot read = tx.query(row -> new Snapshot(row.getLong(1), row.getString(2)),
                    stockAndOrder, order.product(), order.product(), order.user()).orElseThrow();
            if (read.orderId() != null) {
                return Purchase.existing(read.orderId());
            }
            if (read.stock() == 0) {
                return Purchase.SOLD_OUT;
            }
        }
        return confirmRefusal(order, deduction.run(order));
    }

    /**
     * Once a deduction finds no stock, this process responds from memory, to losers and to winners who retry.
     * For up to 250 ms after a cancellation in another process, it can refuse the returned unit, even to a user
     * who has just bought it there, or respond with the cancelled order.
     */
    Purchase flag(Order order, Deduction deduction) throws SQLException {
        Optional<Purchase> known = flags.check(order);
        if (known.isPresent()) {
            return known.get();
        }

        Purchase purchase = deduction.run(order);
        if (!purchase.equals(Purchase.SOLD_OUT)) {
            return purchase;
        }
        Optional<Purchase> loaded = flags.set(order);
        return loaded.isPresent() ? loaded.get() : confirmRefusal(order, purchase);
    }

    /**
     * A Lua script admits one buyer per unit. A retry gets the same reservation and order id, so it completes an
     * interrupted purchase. If the database has no unit for a new order, Redis counted one too many, and keeping
     * the reservation corrects that.
     */
    Purchase lua(Order wanted, Deduction deduction) throws SQLException {
        Optional<Order> reserved = redisStock.reserve(wanted);
        if (reserved.isEmpty()) {
            return Purchase.SOLD_OUT;
        }

        Order order = reserved.get();
        Purchase purchase;
        try {
            purchase = deduction.run(order);
        } catch (SQLException failure) {
            LOG.warn("Settling order {} after: {}", order.id(), failure.toString());
            purchase = Purchase.TRY_AGAIN;
        }
        return purchase.equals(Purchase.TRY_AGAIN)
                ? Database.retryConflicts(() -> settle(order))
                : confirmRefusal(order, purchase);
    }

    /** Returns the user's live order for the product, if there is one. */
    Optional<Purchase> findExisting(Order order) throws SQLException {
        try (var tx = db.begin()) {
            return tx.query(row -> Purchase.existing(row.getString(1)), LIVE_ORDER, order.product(), order.user());
        }
    }

    /** A deduction may find no stock for a winner who retries or clicks twice, who must not receive "sold out". */
    private Purchase confirmRefusal(Order order, Purchase purchase) throws SQLException {
        return purchase.equals(Purchase.SOLD_OUT) ? findExisting(order).orElse(purchase) : purchase;
    }

    /**
     * Decides a reservation whose deduction failed. Returning the unit immediately could oversell: the commit may
     * have succeeded or be in flight, and a double click shares the reservation. Inserting the id as cancelled
     * waits for those transactions and excludes later ones. If that fails too, the unit stays reserved.
     */
    private Purchase settle(Order order) throws SQLException {
        try (var tx = db.begin()) {
            tx.update("INSERT INTO orders (id, product_id, user_id, state) VALUES (?, ?, ?, 'cancelled')"
                    + " ON DUPLICATE KEY UPDATE id = id", order.id(), order.product(), order.user());
            if (tx.number("SELECT 1 FROM orders WHERE id = ? AND live = 1", order.id()).isPresent()) {
                return Purchase.existing(order.id());
            }
            tx.commit();
        }
        redisStock.release(order);
        return Purchase.TRY_AGAIN;
    }
}
