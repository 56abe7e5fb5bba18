package shop;

import java.util.regex.Pattern;

/** Everything that the handler needs from a request. {@code key} is the idempotency key, and the coupon may be null. */
public record Purchase(long user, String key, long product, int quantity, Long coupon) {
    private static final Pattern KEY = Pattern.compile("[!-~]{1,64}");

    /** Bad input fails here, on the request's thread, where it cannot fail a batch. */
    public Purchase {
        if (quantity < 1) {
            throw new IllegalArgumentException("The quantity must be at least 1.");
        }
        if (!KEY.matcher(key).matches()) {
            throw new IllegalArgumentException("The idempotency key must be 1 to 64 visible ASCII characters.");
        }
    }
}
