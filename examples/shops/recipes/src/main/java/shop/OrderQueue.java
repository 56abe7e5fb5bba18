package shop;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.TimeUnit;
import org.redisson.api.RScript;
import org.redisson.api.RStream;
import org.redisson.api.RedissonClient;
import org.redisson.api.stream.StreamCreateGroupArgs;
import org.redisson.api.stream.StreamMessageId;
import org.redisson.api.stream.StreamReadGroupArgs;
import org.redisson.client.RedisException;
import org.redisson.client.codec.StringCodec;
import org.springframework.core.io.ClassPathResource;
import shop.Answer.Outcome;
import shop.ShopMapper.Product;

/** What the queued design keeps in Redis: a hash for each sale, and one stream of accepted purchases. */
final class OrderQueue {
    record Entry(StreamMessageId id, Purchase purchase, long acceptedAtMs) {}

    private static final String RESERVE = script("reserve");
    private static final String SETTLE = script("settle");
    private static final String LOAD = script("load");
    private static final String GROUP = "booking";
    private static final Duration READ_WAIT = Duration.ofSeconds(1);
    /** An entry that is unacknowledged for this long goes to another consumer. It exceeds the wait for a row lock. */
    private static final long CLAIM_AFTER_S = 5;

    private final RScript scripts;
    private final RStream<String, String> stream;

    OrderQueue(RedissonClient redis, String streamName) {
        scripts = redis.getScript(StringCodec.INSTANCE);
        stream = redis.getStream(streamName, StringCodec.INSTANCE);
    }

    /** Returns null if the sale is not loaded. */
    Answer reserve(Purchase purchase) {
        String state = run(RESERVE, purchase.product(), List.of(purchase.product(), purchase.user(), purchase.key(),
                purchase.quantity(), purchase.coupon() == null ? "" : purchase.coupon(), System.currentTimeMillis()));
        if (state.equals("NOT_LOADED")) {
            return null;
        }

        String[] words = state.split(" ");
        Order order = null;
        if (words.length > 1) {
            order = Order.of(purchase);
            order.id = Long.valueOf(words[1]);
        }
        return new Answer(Outcome.valueOf(words[0]), order);
    }

    /** Copies a sale from the database, unless Redis has it. */
    void load(Product product, List<Order> orders) {
        List<Object> fields = new ArrayList<>(List.of("stock", product.stock(), "limit", product.userLimit(),
                "starts_at_ms", product.startsAtMs(), "ends_at_ms", product.endsAtMs()));
        Map<Long, Integer> bought = new HashMap<>();
        for (Order order : orders) {
            Answer answer = new Answer(order.isCancelled ? Outcome.CANCELLED : Outcome.EXISTING, order);
            Collections.addAll(fields, "purchase:" + order.user + ":" + order.key, state(answer));
            bought.merge(order.user, order.isCancelled ? 0 : order.quantity, Integer::sum);
        }
        bought.forEach((user, units) -> Collections.addAll(fields, "user:" + user, units));
        run(LOAD, product.id(), fields);
    }

    /** Records the database's answers to entries of one product, and removes those entries. */
    void settle(long product, Map<Entry, Answer> answers) {
        List<Object> arguments = new ArrayList<>(List.of(GROUP));
        answers.forEach((entry, answer) -> addSettlement(arguments, entry.id().toString(), entry.purchase(), answer));
        run(SETTLE, product, arguments);
    }

    void cancel(Order order) {
        List<Object> arguments = new ArrayList<>(List.of(GROUP));
        addSettlement(arguments, "", order.purchase(), new Answer(Outcome.CANCELLED, order));
        run(SETTLE, order.product, arguments);
    }

    /** Creates the stream and its consumer group, unless they exist. */
    void createGroup() {
        try {
            stream.createGroup(StreamCreateGroupArgs.name(GROUP).id(StreamMessageId.ALL).makeStream());
        } catch (RedisException error) {
            if (!String.valueOf(error.getMessage()).startsWith("BUSYGROUP")) {
                throw error;
            }
        }
    }

    /** Returns new entries, or none after a second. They stay pending until they are settled. */
    List<Entry> read(String consumer, int countMax) {
        StreamReadGroupArgs news = StreamReadGroupArgs.neverDelivered().count(countMax).timeout(READ_WAIT);
        return entries(stream.readGroup(GROUP, consumer, news));
    }

    /** Returns pending entries whose consumer has died, frozen, or failed to book them. */
    List<Entry> claim(String consumer, int countMax) {
        StreamMessageId first = new StreamMessageId(0, 0);
        return entries(stream.autoClaim(GROUP, consumer, CLAIM_AFTER_S, TimeUnit.SECONDS, first, countMax).getMessages());
    }

    private String run(String script, long product, List<Object> arguments) {
        List<Object> keys = List.of("sale:" + product, stream.getName());
        return scripts.eval(RScript.Mode.READ_WRITE, script, RScript.ReturnType.VALUE, keys, arguments.toArray());
    }

    private static void addSettlement(List<Object> arguments, String entryId, Purchase purchase, Answer answer) {
        Collections.addAll(arguments, entryId, purchase.user(), purchase.key(), purchase.quantity(), state(answer));
    }

    /** Returns what a repeated request is told. */
    private static String state(Answer answer) {
        Outcome outcome = answer.outcome() == Outcome.CREATED ? Outcome.EXISTING : answer.outcome();
        return answer.order() == null ? outcome.name() : outcome.name() + " " + answer.order().id;
    }

    private static List<Entry> entries(Map<StreamMessageId, Map<String, String>> messages) {
        List<Entry> entries = new ArrayList<>();
        if (messages != null) {
            messages.forEach((id, fields) ->
                    entries.add(new Entry(id, purchase(fields), Long.parseLong(fields.get("accepted_at_ms")))));
        }
        return entries;
    }

    private static Purchase purchase(Map<String, String> fields) {
        String coupon = fields.get("coupon");
        return new Purchase(Long.parseLong(fields.get("user")), fields.get("key"), Long.parseLong(fields.get("product")),
                Integer.parseInt(fields.get("quantity")), coupon.isEmpty() ? null : Long.valueOf(coupon));
    }

    private static String script(String name) {
        try {
            return new ClassPathResource("queue/" + name + ".lua").getContentAsString(StandardCharsets.UTF_8);
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }
}
