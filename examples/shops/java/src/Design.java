import java.util.EnumSet;
import java.util.LinkedHashMap;
import java.util.Locale;
import java.util.Map;

/** A way to sell a unit: a front that refuses losers, and a deduction that books winners. */
record Design(Front front, Deduction deduction) {
    /** Each has a method in {@link Fronts}. */
    enum Front { NONE, READ, FLAG, LUA }

    /** Each has a method in {@link Designs}, or a class of its own. The last three have no choice of front. */
    enum Deduction {
        UPDATE_FIRST, UPDATE_LAST, FOR_UPDATE, VERSION, BUCKETS, UNIT_ROWS, REDIS_LOCK, LUA, ONE_REQUEST, BATCH
    }

    /** Parses DEDUCTION, FRONT-DEDUCTION, or a design's own name. */
    static Design parse(String name) {
        Map<String, Design> designs = new LinkedHashMap<>();
        for (Front front : Front.values()) {
            String prefix = front == Front.NONE ? "" : nameOf(front) + "-";
            for (Deduction deduction : EnumSet.range(Deduction.UPDATE_FIRST, Deduction.REDIS_LOCK)) {
                designs.put(prefix + nameOf(deduction), new Design(front, deduction));
            }
        }
        designs.put("read-first", new Design(Front.READ, Deduction.UPDATE_LAST));
        designs.put("lua-gate", new Design(Front.LUA, Deduction.UPDATE_LAST));
        designs.put("lua", new Design(Front.LUA, Deduction.LUA));
        designs.put("one-request", new Design(Front.NONE, Deduction.ONE_REQUEST));
        designs.put("batch", new Design(Front.NONE, Deduction.BATCH));

        if (!designs.containsKey(name)) {
            throw new IllegalArgumentException("DESIGN must be one of " + designs.keySet());
        }
        return designs.get(name);
    }

    boolean needsRedis() {
        return deduction == Deduction.REDIS_LOCK || reservesInRedis();
    }

    boolean reservesInRedis() {
        return front == Front.LUA;
    }

    boolean hasBuckets() {
        return deduction == Deduction.BUCKETS;
    }

    boolean hasStockInDatabase() {
        return deduction != Deduction.LUA;
    }

    boolean needsMultiQueries() {
        return deduction == Deduction.ONE_REQUEST;
    }

    /** Returns a query whose result is 0 if a product is sold out. It finds no row for an unknown product. */
    String stockQuery() {
        return switch (deduction) {
            case BUCKETS -> "SELECT SUM(stock) AS stock FROM buckets WHERE product_id = ? GROUP BY product_id";
            case UNIT_ROWS -> "SELECT stock + EXISTS (SELECT 1 FROM units WHERE product_id = p.id) AS stock"
                    + " FROM products p WHERE id = ?";
            default -> "SELECT stock FROM products WHERE id = ?";
        };
    }

    private static String nameOf(Enum<?> part) {
        return part.name().toLowerCase(Locale.ROOT).replace('_', '-');
    }
}
