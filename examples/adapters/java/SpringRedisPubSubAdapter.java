import org.springframework.integration.redis.util.RedisLockRegistry;

/**
 * Spring Integration's RedisLockRegistry with {@code PUB_SUB_LOCK}, which old releases lack. Run it with
 * {@code --backend redis}, {@code redis-sentinel} or {@code redis-cluster}.
 */
public final class SpringRedisPubSubAdapter {
    public static void main(String[] args) throws Exception {
        Kit kit = new Kit();
        RedisLockRegistry registry = SpringRedisAdapter.createRegistry(kit, SpringRedis.connect(kit));
        registry.setRedisLockType(RedisLockRegistry.RedisLockType.PUB_SUB_LOCK);
        kit.defaultSettings("PUB_SUB_LOCK, and otherwise defaults, on Lettuce: a waiter queues in its process, "
                + "and then subscribes; the lease is not renewed");
        SpringRedisAdapter.serve(kit, registry, "PUB_SUB_LOCK, on Lettuce, with expireAfter = lease");
    }
}
