import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.Lock;
import org.springframework.integration.redis.util.RedisLockRegistry;

/** Reproduces the defects of RedisLockRegistry with its default settings. */
public final class SpringRedisDefects {
    private static final long LEASE_MS = 60_000;
    private static final int CACHE_CAPACITY = 100_000;
    private static final int LOCAL_LOCKS = 256;

    private static RedisLockRegistry registry(String url) {
        return new RedisLockRegistry(SpringRedis.connect(url), "locks");
    }

    private static Lock connect(String url) {
        Lock lock = registry(url).obtain(Reproduction.NAME);
        lock.lock();
        lock.unlock();
        return lock;
    }

    public static void main(String[] args) throws Exception {
        String url = args[1].split(",")[0];
        switch (args[0]) {
            case "unchecked-unlock" -> lateUnlock(url, false);
            case "get-then-unlink" -> lateUnlock(url, true);
            case "evicted-lock" -> evictedLock(registry(url));
            case "shared-local-lock" -> sharedLocalLock(registry(url), registry(url));
            default -> throw new IllegalArgumentException(args[0]);
        }
    }

    private static void evictedLock(RedisLockRegistry registry) {
        registry.obtain(Reproduction.NAME).lock();
        for (int index = 0; index < CACHE_CAPACITY; index++) {
            registry.obtain("other-" + index);
        }
        boolean isGranted = CompletableFuture.supplyAsync(() -> registry.obtain(Reproduction.NAME).tryLock()).join();
        Reproduction.report(isGranted, "another thread acquires a held lock that has left the cache");
    }

    private static void sharedLocalLock(RedisLockRegistry registry, RedisLockRegistry rival) {
        registry.obtain(Reproduction.NAME).lock();
        boolean isLeft = false;
        for (int index = 0; index < 16 * LOCAL_LOCKS && !isLeft; index++) {
            String name = Reproduction.NAME + "-" + index;
            Lock inner = registry.obtain(name);
            inner.lock();
            inner.unlock();

            Lock probe = rival.obtain(name);
            isLeft = !probe.tryLock();
            if (!isLeft) {
                probe.unlock();
            }
        }
        Reproduction.report(isLeft, "a thread that holds another lock unlocks, and the key stays");
    }

    private static void lateUnlock(String url, boolean isRace) throws Exception {
        Lock first = connect(url);
        Lock second = connect(url);
        Lock third = connect(url);
        first.lock();

        Thread.sleep(isRace ? LEASE_MS - 3000 : LEASE_MS + 1000);
        if (isRace) {
            // Reads proceed, and writes queue until the lease has ended.
            Reproduction.redis(url, "CLIENT", "PAUSE", "4000", "WRITE").waitFor();
        }
        CompletableFuture<Boolean> next = CompletableFuture.supplyAsync(second::tryLock);
        Thread.sleep(1000);
        try {
            first.unlock();
        } catch (RuntimeException error) {
            System.out.println("unlock threw " + error);
        }
        Reproduction.report(next.join() && third.tryLock(), "a late unlock frees the next owner's lock");
    }
}
