/** The result of a purchase. {@code orderId} is null unless the user has an order. */
record Purchase(Outcome outcome, String orderId) {
    enum Outcome { CREATED, EXISTING, SOLD_OUT, TRY_AGAIN }

    static final Purchase SOLD_OUT = new Purchase(Outcome.SOLD_OUT, null);
    static final Purchase TRY_AGAIN = new Purchase(Outcome.TRY_AGAIN, null);

    static Purchase created(Order order) {
        return new Purchase(Outcome.CREATED, order.id());
    }

    static Purchase existing(String orderId) {
        return new Purchase(Outcome.EXISTING, orderId);
    }
}
