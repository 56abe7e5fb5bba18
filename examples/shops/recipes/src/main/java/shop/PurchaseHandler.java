package shop;

import batcher.Batcher;
import batcher.Batcher.Call;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.stereotype.Component;
import shop.Answer.Outcome;

/** Sells one product to one buyer or to many: it reads, decides in memory, writes each table once, and answers. */
@Component
class PurchaseHandler implements Batcher.Handler<Long, Purchase, Answer> {
    private static final Logger LOG = LoggerFactory.getLogger(PurchaseHandler.class);
    static final int ATTEMPTS_MAX = 5;
    private static final long RETRY_NS = TimeUnit.SECONDS.toNanos(2);

    private final ShopMapper mapper;
    private final OrderWriter writer;

    PurchaseHandler(ShopMapper mapper, OrderWriter writer) {
        this.mapper = mapper;
        this.writer = writer;
    }

    @Override
    public void handle(Long product, List<Call<Purchase, Answer>> batch) {
        sell(product, batch, System.nanoTime());
        unanswered(batch).forEach(call -> call.answer(Answer.of(Outcome.TRY_AGAIN)));
    }

    /** Leaves a call unanswered only if nothing was written for it. */
    private void sell(long product, List<Call<Purchase, Answer>> batch, long startNs) {
        for (int attempt = 1; attempt <= ATTEMPTS_MAX && System.nanoTime() - startNs < RETRY_NS; attempt++) {
            try {
                attempt(product, unanswered(batch));
                return;
            } catch (RuntimeException error) {
                Failure failure = Failure.of(error);
                if (failure == Failure.RACE || (failure == Failure.DUPLICATE && attempt < ATTEMPTS_MAX)) {
                    continue;
                }
                List<Call<Purchase, Answer>> rest = unanswered(batch);
                LOG.warn("A batch of {} for product {} failed: {}", rest.size(), product, error.toString());
                if (failure == Failure.UNAVAILABLE) {
                    return;
                } else if (failure == Failure.UNKNOWN || rest.size() <= 1) {
                    rest.forEach(call -> call.fail(error));
                } else {
                    // The error does not name the order that caused it, so halving finds it.
                    sell(product, rest.subList(0, rest.size() / 2), startNs);
                    sell(product, rest.subList(rest.size() / 2, rest.size()), startNs);
                }
                return;
            }
        }
        LOG.warn("Product {} has used up its retries", product);
    }

    private void attempt(long product, List<Call<Purchase, Answer>> batch) {
        Sale sale = Sale.read(mapper, product, batch.stream().map(Call::request).collect(Collectors.toList()));
        batch.forEach(call -> sale.answerFor(call.request()).ifPresent(call::answer));

        List<Order> orders = new ArrayList<>();
        Map<Call<Purchase, Answer>, Answer> answers = new HashMap<>();
        for (Call<Purchase, Answer> call : unanswered(batch)) {
            Answer answer = sale.answerFor(call.request()).orElse(null);
            if (answer == null) {
                answer = new Answer(Outcome.CREATED, sale.accept(call.request()));
                orders.add(answer.order());
            }
            answers.put(call, answer);
        }
        if (!orders.isEmpty()) {
            writer.book(sale, orders);
        }
        // The refusals that the winners cause are also true only after the commit.
        answers.forEach(Call::answer);
    }

    private static List<Call<Purchase, Answer>> unanswered(List<Call<Purchase, Answer>> batch) {
        return batch.stream().filter(call -> !call.isDone()).collect(Collectors.toList());
    }
}
