import java.time.Duration;
import java.time.Instant;
import java.util.Optional;
import net.javacrumbs.shedlock.core.LockConfiguration;
import net.javacrumbs.shedlock.core.LockProvider;
import net.javacrumbs.shedlock.core.SimpleLock;
import net.javacrumbs.shedlock.provider.redis.spring.RedisLockProvider;

/** Reproduces what ShedLock does with an expired lock. A third argument turns on safeUpdate. */
public final class ShedLockDefects {
    private static final Duration LEASE = Duration.ofSeconds(10);

    private static Optional<SimpleLock> lock(LockProvider provider) {
        return provider.lock(new LockConfiguration(Instant.now(), Reproduction.NAME, LEASE, Duration.ZERO));
    }

    public static void main(String[] args) throws Exception {
        LockProvider provider = new RedisLockProvider.Builder(SpringRedis.connect(args[1].split(",")[0]))
                .safeUpdate(args.length > 2)
                .build();
        SimpleLock expired = lock(provider).orElseThrow();
        Thread.sleep(LEASE.toMillis() + 500);
        lock(provider).orElseThrow();
        if (args[0].equals("extend")) {
            Reproduction.report(expired.extend(LEASE, Duration.ZERO).isPresent(), "the next owner's lock is extended");
        }
        expired.unlock();
        Reproduction.report(lock(provider).isPresent(), "a late unlock frees the next owner's lock");
    }
}
