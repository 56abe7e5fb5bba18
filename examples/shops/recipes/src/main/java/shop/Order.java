package shop;

/** A row of {@code orders}. It is not a record, because MyBatis sets the generated id. */
public final class Order {
    Long id;
    final long user;
    final String key;
    final long product;
    final int quantity;
    final Long coupon;
    final boolean isCancelled;

    Order(Long id, long user, String key, long product, int quantity, Long coupon, boolean isCancelled) {
        this.id = id;
        this.user = user;
        this.key = key;
        this.product = product;
        this.quantity = quantity;
        this.coupon = coupon;
        this.isCancelled = isCancelled;
    }

    static Order of(Purchase purchase) {
        return new Order(null, purchase.user(), purchase.key(), purchase.product(), purchase.quantity(),
                purchase.coupon(), false);
    }

    Purchase purchase() {
        return new Purchase(user, key, product, quantity, coupon);
    }
}
