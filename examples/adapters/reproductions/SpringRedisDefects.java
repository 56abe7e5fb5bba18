import java.util.concurrent.CompletableFuture;
import java.util.concurrent.locks.Lock;
import org.springframework.integration.redis.util.RedisLockRegistry;

/** Reproduces an unlock of RedisLockRegistry that frees the next owner, with the default expiry. */
public final class SpringRedisDefects {
    private static final long LEASE_MS = 60_000;

    private static Lock connect(String url) {
        Lock lock = new RedisLockRegistry(SpringRedis.connect(url), "locks").obtain(Reproduction.NAME);
        lock.lock();
        lock.unlock();
        return lock;
    }

    public static void main(String[] args) throws Exception {
        String url = args[1].split(",")[0];
        Lock first = connect(url);
        Lock second = connect(url);
        Lock third = connect(url);
        first.lock();

        boolean isRace = args[0].equals("get-then-unlink");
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
