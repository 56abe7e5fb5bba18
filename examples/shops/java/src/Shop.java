import java.sql.SQLException;
import java.sql.SQLIntegrityConstraintViolationException;
import java.util.Locale;
import java.util.Optional;
import org.redisson.api.RedissonClient;

/** The shop's operations. A purchase, a cancellation and a payment are all safe to repeat after a failure. */
final class Shop {
    enum State { PENDING, PAID, CANCELLED }

    record Books(long left, long sold, long payments) {}

    private record StoredOrder(Order order, State state) {}

    private final Design design;
    private final Database db;
    private final RedisStock redisStock;
    private final SoldOutFlags flags;
    private final Fronts fronts;
    private final Designs designs;
    private final UnitRows unitRows;
    private final Batches batches;

    /** {@code redis} is null if the design does not need it. */
    Shop(Design design, Database db, RedissonClient redis) {
        this.design = design;
        this.db = db;
        redisStock = new RedisStock(redis);
        flags = new SoldOutFlags(db, design.stockQuery());
        fronts = new Fronts(db, design.stockQuery(), flags, redisStock);
        designs = new Designs(db, redis);
        unitRows = new UnitRows(db);
        batches = new Batches(db);
    }

    /** Sells one unit, or returns the user's live order if there is one. */
    Purchase buy(long product, long user) throws SQLException {
        Order order = Order.create(product, user);
        if (design.deduction() == Design.Deduction.BATCH) {
            return deduct(order); // A batch refuses its losers and finds earlier orders by itself.
        }

        Purchase purchase;
        try {
            purchase = switch (design.front()) {
                case NONE -> fronts.none(order, this::deduct);
                case READ -> fronts.read(order, this::deduct);
                case FLAG -> fronts.flag(order, this::deduct);
                case LUA -> fronts.lua(order, this::deduct);
            };
        } catch (SQLIntegrityConstraintViolationException duplicate) {
            // The query below finds the other order, unless it has been cancelled since.
            purchase = Purchase.TRY_AGAIN;
        }
        return purchase.equals(Purchase.TRY_AGAIN) ? fronts.findExisting(order).orElse(purchase) : purchase;
    }

    private Purchase deduct(Order order) throws SQLException {
        return Database.retryConflicts(() -> switch (design.deduction()) {
            case UPDATE_FIRST -> designs.updateFirst(order);
            case UPDATE_LAST -> designs.updateLast(order);
            case FOR_UPDATE -> designs.forUpdate(order);
            case VERSION -> designs.version(order);
            case BUCKETS -> designs.buckets(order);
            case UNIT_ROWS -> unitRows.buy(order);
            case REDIS_LOCK -> designs.redisLock(order);
            case LUA -> designs.lua(order);
            case ONE_REQUEST -> designs.oneRequest(order);
            case BATCH -> batches.buy(order);
        });
    }

    /** Cancels a pending order. Returns the order's state afterwards, or nothing if it does not exist. */
    Optional<State> cancel(String id) throws SQLException {
        Optional<StoredOrder> stored = Database.retryConflicts(() -> {
            try (var tx = db.begin()) {
                // Only the request that changes the state restocks.
                int changed = tx.update("UPDATE orders SET state = 'cancelled' WHERE id = ? AND state = 'pending'", id);
                Optional<StoredOrder> found = find(tx, id);
                if (changed == 1) {
                    tx.update("INSERT INTO outbox (order_id, event) VALUES (?, 'cancelled')", id);
                    restock(tx, found.orElseThrow().order());
                    tx.commit();
                }
                return found;
            }
        });

        // A repeated cancellation updates the front too, because the first may have failed after its commit.
        if (stored.isPresent() && stored.get().state() == State.CANCELLED) {
            Order order = stored.get().order();
            switch (design.front()) {
                case NONE, READ -> { }
                case FLAG -> flags.clear(order.product());
                case LUA -> redisStock.release(order);
            }
        }
        return stored.map(StoredOrder::state);
    }

    private void restock(Database.Transaction tx, Order order) throws SQLException {
        switch (design.deduction()) {
            case LUA -> { } // Redis cannot roll back, so it is restocked after the commit.
            case BUCKETS -> tx.update("UPDATE buckets SET stock = stock + 1 WHERE product_id = ? AND bucket = ?",
                    order.product(), Designs.homeBucket(order));
            case VERSION -> tx.update("UPDATE products SET stock = stock + 1, version = version + 1 WHERE id = ?",
                    order.product());
            default -> tx.update("UPDATE products SET stock = stock + 1 WHERE id = ?", order.product());
        }
    }

    /** Pays for a pending order. Returns the order's state afterwards, or nothing if it does not exist. */
    Optional<State> pay(String id) throws SQLException {
        return Database.retryConflicts(() -> {
            try (var tx = db.begin()) {
                // The condition excludes a second payment, and the payment of a cancelled order.
                if (tx.update("UPDATE orders SET state = 'paid' WHERE id = ? AND state = 'pending'", id) == 0) {
                    return find(tx, id).map(StoredOrder::state);
                }
                tx.update("INSERT INTO payments (order_id) VALUES (?)", id);
                tx.update("INSERT INTO outbox (order_id, event) VALUES (?, 'paid')", id);
                tx.commit();
                return Optional.of(State.PAID);
            }
        });
    }

    private static Optional<StoredOrder> find(Database.Transaction tx, String id) throws SQLException {
        return tx.query(row -> {
            Order order = new Order(id, row.getLong("product_id"), row.getLong("user_id"));
            return new StoredOrder(order, State.valueOf(row.getString("state").toUpperCase(Locale.ROOT)));
        }, "SELECT product_id, user_id, state FROM orders WHERE id = ?", id);
    }

    /** Returns the id of a new product, whose stock is stored where the design deducts it. */
    long createProduct(int stock) throws SQLException {
        long product;
        try (var tx = db.begin()) {
            boolean inProductRow = design.hasStockInDatabase() && !design.hasBuckets();
            tx.update("INSERT INTO products (stock) VALUES (?)", inProductRow ? stock : 0);
            product = tx.number("SELECT LAST_INSERT_ID()").orElseThrow();
            if (design.hasBuckets()) {
                for (int bucket = 0; bucket < Designs.BUCKETS; bucket++) {
                    int units = stock / Designs.BUCKETS + (bucket < stock % Designs.BUCKETS ? 1 : 0);
                    tx.update("INSERT INTO buckets (product_id, bucket, stock) VALUES (?, ?, ?)",
                            product, bucket, units);
                }
            }
            tx.commit();
        }
        if (design.deduction() == Design.Deduction.UNIT_ROWS) {
            unitRows.prepare(product, stock);
        }
        if (design.reservesInRedis()) {
            redisStock.create(product, stock);
        }
        return product;
    }

    /** Returns a product's books, or nothing if it does not exist. */
    Optional<Books> books(long product) throws SQLException {
        long inRedis = design.reservesInRedis() ? redisStock.left(product) : 0;
        try (var tx = db.begin()) {
            return tx.query(row -> new Books(left(inRedis, row.getLong(1)), row.getLong(2), row.getLong(3)), """
                    SELECT p.stock + (SELECT COALESCE(SUM(stock), 0) FROM buckets WHERE product_id = p.id)
                                   + (SELECT COUNT(*) FROM units WHERE product_id = p.id),
                           (SELECT COUNT(*) FROM orders WHERE product_id = p.id AND live = 1),
                           (SELECT COUNT(*) FROM payments JOIN orders o ON o.id = order_id WHERE o.product_id = p.id)
                    FROM products p WHERE p.id = ?""", product);
        }
    }

    /** Behind a gate, a unit can be sold only if both Redis and the database have it. */
    private long left(long inRedis, long inDatabase) {
        boolean isGated = design.reservesInRedis() && design.hasStockInDatabase();
        return isGated ? Math.min(inRedis, inDatabase) : inRedis + inDatabase;
    }
}
