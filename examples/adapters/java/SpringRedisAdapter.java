import org.springframework.integration.redis.util.RedisLockRegistry;

/** Spring Integration's RedisLockRegistry. Run it with {@code --backend redis}. */
public final class SpringRedisAdapter {
    public static void main(String[] args) throws Exception {
        Kit kit = new Kit();
        RedisLockRegistry registry =
                new RedisLockRegistry(SpringRedis.connect(kit.servers.get(0)), "locks", kit.lease.toMillis());
        kit.library("Spring Integration Redis", RedisLockRegistry.class, "On Lettuce, with expireAfter = lease")
                .capabilities("owners", "reentrancy", "cancel", "try_once")
                .serve(name -> new Kit.LockHandle(registry.obtain(name)));
    }
}
