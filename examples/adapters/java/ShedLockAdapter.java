import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import java.util.function.Function;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.provider.redis.spring.RedisLockProvider;

/**
 * ShedLock on Redis. Run it with {@code --backend redis}, {@code redis-sentinel} or {@code redis-cluster}. The argument
 * {@code safe-update} turns on its owner check.
 *
 * <p>The library never waits. In a comparison, the adapter therefore polls, as a shop would have to.
 */
public final class ShedLockAdapter {
    /** The default interval of Spring Integration and redis-py, which poll by themselves. */
    private static final Duration POLL_INTERVAL = Duration.ofMillis(100);

    /** Tries a lock until it is granted or the wait has ended. */
    private record Polling(Kit.Handle lock) implements Kit.Handle {
        @Override
        public boolean acquire(Duration wait) throws Exception {
            long start = System.nanoTime();
            while (!lock.acquire(Duration.ZERO)) {
                if (System.nanoTime() - start + POLL_INTERVAL.toNanos() > wait.toNanos()) {
                    return false;
                }
                Thread.sleep(POLL_INTERVAL.toMillis());
            }
            return true;
        }

        @Override
        public boolean extend() throws Exception {
            return lock.extend();
        }

        @Override
        public void release() throws Exception {
            lock.release();
        }
    }

    private static final class ShedLock implements Kit.Handle {
        private final LockProvider provider;
        private final String name;
        private final Duration lease;
        private SimpleLock lock;

        ShedLock(LockProvider provider, String name, Duration lease) {
            this.provider = provider;
            this.name = name;
            this.lease = lease;
        }

        @Override
        public boolean acquire(Duration wait) {
            return keep(provider.lock(new LockConfiguration(Instant.now(), name, lease, Duration.ZERO)));
        }

        @Override
        public boolean extend() {
            return keep(lock.extend(lease, Duration.ZERO));
        }

        @Override
        public void release() {
            lock.unlock();
        }

        private boolean keep(Optional<SimpleLock> grant) {
            lock = grant.orElse(lock);
            return grant.isPresent();
        }
    }

    public static void main(String[] args) throws Exception {
        Kit kit = new Kit();
        boolean safeUpdate = List.of(args).contains("safe-update");
        LockProvider provider = new RedisLockProvider.Builder(SpringRedis.connect(kit)).safeUpdate(safeUpdate).build();
        Function<String, Kit.Handle> locks = name -> new ShedLock(provider, name, kit.lease);
        if (kit.defaults) {
            kit.capabilities("owners");
            locks = locks.andThen(Polling::new);
        }
        kit.library("ShedLock", RedisLockProvider.class, "lockAtMostFor = lease, safeUpdate = " + safeUpdate)
                .defaultSettings("On Lettuce, with safeUpdate = " + safeUpdate + ": the library cannot wait, so the "
                        + "adapter polls every 100 ms; the lease has no default, and is not renewed")
                .capabilities("extend", "try_once")
                .serve(locks);
    }
}
