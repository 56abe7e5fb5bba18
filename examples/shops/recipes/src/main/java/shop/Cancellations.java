package shop;

import org.springframework.stereotype.Component;
import shop.Answer.Outcome;

/** Cancels orders, one per transaction. A cancellation is safe to repeat. */
@Component
class Cancellations {
    private final ShopMapper mapper;
    private final OrderWriter writer;

    Cancellations(ShopMapper mapper, OrderWriter writer) {
        this.mapper = mapper;
        this.writer = writer;
    }

    Answer cancel(long user, long id) {
        for (int attempt = 1; attempt <= PurchaseHandler.ATTEMPTS_MAX; attempt++) {
            Order order = mapper.findOrder(id);
            if (order == null || order.user != user) {
                return Answer.of(Outcome.NOT_FOUND);
            }
            try {
                if (!order.isCancelled) {
                    writer.cancel(order);
                }
                return new Answer(Outcome.CANCELLED, order);
            } catch (RuntimeException error) {
                if (Failure.of(error) != Failure.RACE) {
                    throw error;
                }
            }
        }
        return Answer.of(Outcome.TRY_AGAIN);
    }
}
