import java.security.SecureRandom;
import java.util.HexFormat;

/** An order for one unit. */
record Order(String id, long product, long user) {
    private static final SecureRandom RANDOM = new SecureRandom();

    /** Returns an order with a new id, which starts with the time so that inserts append to the primary key. */
    static Order create(long product, long user) {
        HexFormat hex = HexFormat.of();
        String id = hex.toHexDigits(System.currentTimeMillis()) + hex.toHexDigits(RANDOM.nextLong());
        return new Order(id, product, user);
    }
}
