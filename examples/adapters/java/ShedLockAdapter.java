import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Optional;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.provider.redis.spring.RedisLockProvider;

/**
 * ShedLock on Redis, which never waits. Run it with {@code --backend redis}. The argument
 * {@code safe-update} turns on its owner check.
 */
public final class ShedLockAdapter {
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
        LockProvider provider =
                new RedisLockProvider.Builder(SpringRedis.connect(kit.servers.get(0))).safeUpdate(safeUpdate).build();
        kit.library("ShedLock", RedisLockProvider.class, "lockAtMostFor = lease, safeUpdate = " + safeUpdate)
                .capabilities("extend", "try_once")
                .serve(name -> new ShedLock(provider, name, kit.lease));
    }
}
