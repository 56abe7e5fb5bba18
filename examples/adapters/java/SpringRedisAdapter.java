import java.io.IOException;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import org.springframework.data.redis.connection.RedisConnectionFactory;
import org.springframework.integration.redis.util.RedisLockRegistry;

/**
 * Spring Integration's RedisLockRegistry. Run it with {@code --backend redis}, {@code redis-sentinel} or
 * {@code redis-cluster}. The argument {@code small-cache} lowers its {@code cacheCapacity}, and {@code read-from}
 * makes Lettuce follow a new master.
 */
public final class SpringRedisAdapter {
    private static final int SMALL_CACHE = 100;
    /** The registry's default, whose constant is private. */
    private static final Duration DEFAULT_LEASE = Duration.ofSeconds(60);

    /** Obtains the lock for each acquire, because the registry rejects one that has left its cache. */
    private static final class RegistryLock implements Kit.Handle {
        private final RedisLockRegistry registry;
        private final String name;
        private final Deque<Kit.LockHandle> holds = new ArrayDeque<>();

        RegistryLock(RedisLockRegistry registry, String name) {
            this.registry = registry;
            this.name = name;
        }

        @Override
        public boolean acquire(Duration wait) throws InterruptedException {
            Kit.LockHandle lock = new Kit.LockHandle(registry.obtain(name));
            return lock.acquire(wait) && holds.add(lock);
        }

        @Override
        public void release() {
            holds.removeLast().release();
        }
    }

    static RedisLockRegistry createRegistry(Kit kit, RedisConnectionFactory connections) {
        return new RedisLockRegistry(connections, "locks", kit.chooseLease(DEFAULT_LEASE).toMillis());
    }

    static void serve(Kit kit, RedisLockRegistry registry, String settings) throws IOException {
        kit.library("Spring Integration Redis", RedisLockRegistry.class, settings)
                .capabilities("owners", "reentrancy", "cancel", "try_once")
                .serve(name -> new RegistryLock(registry, name));
    }

    public static void main(String[] args) throws Exception {
        Kit kit = new Kit();
        boolean hasReadFrom = List.of(args).contains("read-from");
        RedisLockRegistry registry =
                createRegistry(kit, hasReadFrom ? SpringRedis.connectWithRefresh(kit) : SpringRedis.connect(kit));
        String client = hasReadFrom ? "Lettuce with readFrom, or on a Cluster a refresh every 5 s" : "Lettuce";
        String settings = "On " + client + ", with expireAfter = lease";
        if (List.of(args).contains("small-cache")) {
            // Old releases lack this method.
            RedisLockRegistry.class.getMethod("setCacheCapacity", int.class).invoke(registry, SMALL_CACHE);
            settings += " and cacheCapacity = " + SMALL_CACHE;
        }
        kit.defaultSettings("Defaults, on " + client + ": a waiter queues in its process, and then polls every 100 ms; "
                + "the lease is not renewed");
        serve(kit, registry, settings);
    }
}
