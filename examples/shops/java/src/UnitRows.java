import java.sql.SQLException;
import java.util.Optional;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import java.util.stream.LongStream;

/**
 * The deduction with one row per unit. A buyer deletes any row that nobody else has locked, so orders commit
 * concurrently. The product's row counts the units that have no row yet, including those of cancelled orders, and
 * whoever finds no free row creates more from that count.
 */
final class UnitRows {
    /** The most rows that one buyer creates. */
    private static final long REFILL_MAX = 1000;
    private static final String LOCK_UNIT =
            "SELECT unit FROM units WHERE product_id = ? ORDER BY unit LIMIT 1 FOR UPDATE";
    private static final String READ_STOCK =
            "SELECT stock, version, EXISTS (SELECT 1 FROM units WHERE product_id = p.id) FROM products p WHERE id = ?";

    private record Stock(long withoutRow, long version, boolean hasRows) {}

    private final Database db;

    UnitRows(Database db) {
        this.db = db;
    }

    /**
     * Each attempt is a new transaction. Under REPEATABLE READ, a search that finds no row locks the gap into which
     * a refill inserts.
     */
    Purchase buy(Order order) throws SQLException {
        boolean mustWait = false;
        long start = System.nanoTime();
        while (System.nanoTime() - start < TimeUnit.SECONDS.toNanos(Designs.WAIT_S)) {
            Stock stock;
            try (var tx = db.begin()) {
                Optional<Long> unit = tx.number(LOCK_UNIT + (mustWait ? "" : " SKIP LOCKED"), order.product());
                if (unit.isPresent()) {
                    tx.update("DELETE FROM units WHERE product_id = ? AND unit = ?", order.product(), unit.get());
                    Designs.insertOrderAndEvent(tx, order);
                    tx.commit();
                    return Purchase.created(order);
                }
                // This read also sees the locked rows, whose buyers may yet roll back.
                stock = tx.query(row -> new Stock(row.getLong(1), row.getLong(2), row.getBoolean(3)),
                        READ_STOCK, order.product()).orElse(new Stock(0, 0, false));
            }

            if (stock.withoutRow() == 0 && !stock.hasRows()) {
                return Purchase.SOLD_OUT;
            }
            mustWait = stock.withoutRow() == 0;
            if (!mustWait) {
                refill(order.product(), Math.min(stock.withoutRow(), REFILL_MAX), stock.version());
            }
        }
        return Purchase.TRY_AGAIN;
    }

    /** Creates the first rows of a new product, so that its first buyers need not wait for them. */
    void prepare(long product, long stock) throws SQLException {
        if (stock > 0) {
            refill(product, Math.min(stock, REFILL_MAX), 0);
        }
    }

    /** Turns units into rows, unless another buyer has done so since {@code version}, which also numbers the rows. */
    private void refill(long product, long count, long version) throws SQLException {
        try (var tx = db.begin()) {
            if (tx.update("UPDATE products SET stock = stock - ?, version = version + ? WHERE id = ? AND version = ?",
                    count, count, product, version) == 0) {
                return;
            }
            String rows = LongStream.range(version, version + count)
                    .mapToObj(unit -> "(" + product + ", " + unit + ")")
                    .collect(Collectors.joining(", "));
            tx.update("INSERT INTO units (product_id, unit) VALUES " + rows);
            tx.commit();
        }
    }
}
