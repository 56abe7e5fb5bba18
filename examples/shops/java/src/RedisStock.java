import java.util.List;
import java.util.Optional;
import org.redisson.api.RScript;
import org.redisson.api.RedissonClient;
import org.redisson.client.codec.StringCodec;

/**
 * The stock in Redis: a counter, and a hash from each user to the order that holds a unit.
 * Both scripts are idempotent, because Redisson resends a command whose reply is lost.
 */
final class RedisStock {
    // KEYS: the counter and the hash. ARGV: the user and the order's id.
    private static final String RESERVE = """
            local earlier = redis.call('HGET', KEYS[2], ARGV[1])
            if earlier then return earlier end
            if tonumber(redis.call('GET', KEYS[1]) or 0) <= 0 then return false end
            redis.call('DECR', KEYS[1])
            redis.call('HSET', KEYS[2], ARGV[1], ARGV[2])
            return ARGV[2]""";
    private static final String RELEASE = """
            if redis.call('HGET', KEYS[2], ARGV[1]) ~= ARGV[2] then return false end
            redis.call('HDEL', KEYS[2], ARGV[1])
            redis.call('INCR', KEYS[1])
            return ARGV[2]""";

    private final RedissonClient redis;

    RedisStock(RedissonClient redis) {
        this.redis = redis;
    }

    void create(long product, int stock) {
        redis.getAtomicLong(counterKey(product)).set(stock);
    }

    long left(long product) {
        return redis.getAtomicLong(counterKey(product)).get();
    }

    /** Returns the order that holds the user's unit, which may be an earlier one, or nothing if none is left. */
    Optional<Order> reserve(Order order) {
        return Optional.ofNullable(run(RESERVE, order)).map(id -> new Order(id, order.product(), order.user()));
    }

    /** Returns the order's unit to the stock. Call it only after the order is committed as cancelled. */
    void release(Order order) {
        run(RELEASE, order);
    }

    private String run(String script, Order order) {
        List<Object> keys = List.of(counterKey(order.product()), "holders:{" + order.product() + "}");
        return redis.getScript(StringCodec.INSTANCE)
                .eval(RScript.Mode.READ_WRITE, script, RScript.ReturnType.VALUE, keys, order.user(), order.id());
    }

    private static String counterKey(long product) {
        return "stock:{" + product + "}";
    }
}
