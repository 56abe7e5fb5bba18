package shop;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static shop.TestShop.*;

import java.util.List;
import java.util.stream.IntStream;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import shop.Answer.Outcome;

/** What one batch decides, and which statements that takes. */
class DecisionTest {
    private final long user = newId();

    @BeforeEach
    void reset() {
        SHOP.reset();
    }

    @Test
    void spentCouponsCostNoStatementAndEachBuyerReceivesTheirOwnGeneratedId() {
        long product = product(1000, 1);
        Purchase[] purchases = IntStream.range(0, 200)
                .mapToObj(n -> purchase(-n, product, 1, coupon(-n, n % 50 == 7)))
                .toArray(Purchase[]::new);
        List<Answer> answers = SHOP.buyTogether(purchases);

        assertEquals("SELECT products, SELECT user_counts, SELECT coupons, SELECT orders, INSERT orders,"
                + " INSERT user_counts, UPDATE coupons, INSERT order_items, INSERT stock_log, INSERT outbox,"
                + " UPDATE products, commit", SHOP.summary());
        for (int n = 0; n < purchases.length; n++) {
            if (n % 50 == 7) {
                assertEquals(Answer.of(Outcome.COUPON_UNAVAILABLE), answers.get(n));
            } else {
                assertEquals(-n, number("SELECT user_id FROM orders WHERE id = ?", answers.get(n).order().id));
            }
        }
        assertBooks(product, 804, 196);
    }

    @Test
    void anEarlyOrLateBuyerCostsTwoReadsAndAWinnerCanStillRetry() {
        long product = product(5, 1);
        Purchase winner = newBuyer(product);
        RIVAL.buy(winner);
        for (String window : List.of("starts_at_ms = ends_at_ms - 1", "starts_at_ms = 0, ends_at_ms = 1")) {
            RIVAL.jdbc.update("UPDATE products SET " + window + " WHERE id = ?", product);
            SHOP.reset();
            assertEquals("NOT_OPEN EXISTING", outcomes(SHOP.buyTogether(newBuyer(product), winner)));
            assertEquals("SELECT products, SELECT orders", SHOP.summary());
        }
    }

    @Test
    void aDoubleClickAndARetryAfterTheSellOutReceiveTheFirstOrder() {
        long product = product(1, 1);
        Purchase click = purchase(user, product, 1, coupon(user, false));
        List<Answer> answers = SHOP.buyTogether(click, newBuyer(product), click);
        assertEquals("CREATED SOLD_OUT EXISTING", outcomes(answers));
        assertEquals(answers.get(0).order().id, answers.get(2).order().id);
        assertEquals(answers.get(0).order().id, RIVAL.buy(click).order().id);
        assertBooks(product, 0, 1);
    }

    @Test
    void aKeyBelongsToOneRequestOfOneUser() {
        long product = product(9, 9);
        assertEquals("CREATED KEY_REUSED CREATED CREATED CREATED", outcomes(SHOP.buyTogether(
                new Purchase(user, "k", product, 1, null),
                new Purchase(user, "k", product, 2, null),
                new Purchase(user, "K", product, 1, null),
                new Purchase(user, "');--\\${k}", product, 1, null),
                new Purchase(newId(), "k", product, 1, null))));
        assertEquals(Outcome.KEY_REUSED, SHOP.buy(new Purchase(user, "k", product(1, 1), 1, null)).outcome());
        assertBooks(product, 5, 4);
    }

    @Test
    void earlierWinnersUseUpLimitsCouponsAndStockWithoutBlockingSmallerOrders() {
        long product = product(5, 3);
        long coupon = coupon(user, false);
        assertEquals("COUPON_UNAVAILABLE CREATED OVER_LIMIT COUPON_UNAVAILABLE CREATED SOLD_OUT SOLD_OUT CREATED",
                outcomes(SHOP.buyTogether(
                        purchase(newId(), product, 1, coupon),
                        purchase(user, product, 2, coupon),
                        purchase(user, product, 2, null),
                        purchase(user, product, 1, coupon),
                        purchase(user, product, 1, null),
                        purchase(newId(), product, 3, null),
                        purchase(newId(), product, Integer.MAX_VALUE, null),
                        purchase(newId(), product, 2, null))));
        assertBooks(product, 0, 5);
    }

    @Test
    void aCancellationReturnsEverythingOnceButKeepsTheKey() {
        long product = product(2, 2);
        Purchase first = purchase(user, product, 2, coupon(user, false));
        long order = SHOP.buy(first).order().id;
        assertEquals(Outcome.NOT_FOUND, SHOP.cancel(newId(), order).outcome());

        SHOP.once("UPDATE orders", () -> RIVAL.cancel(user, order));
        assertEquals("CANCELLED CANCELLED", outcomes(List.of(SHOP.cancel(user, order), SHOP.buy(first))));
        assertBooks(product, 2, 0);
        assertEquals(Outcome.CREATED, SHOP.buy(purchase(user, product, 2, first.coupon())).outcome());
        assertBooks(product, 0, 2);
    }

    @Test
    void badInputIsRefusedBeforeItReachesABatch() throws Exception {
        String path = "/orders?user=1&product=" + newId();
        for (String quantity : List.of("0", "-1", "one", "2147483648")) {
            var response = SHOP.post(path + "&quantity=" + quantity, "k");
            assertEquals(400, response.statusCode());
            assertTrue(response.body().contains("quantity"), response.body());
        }
        for (String key : List.of("", "a b", "k".repeat(65))) {
            assertEquals(400, SHOP.post(path, key).statusCode());
        }
        assertEquals("", SHOP.summary());
        assertEquals(404, SHOP.post(path, "k").statusCode());
    }
}
