import java.util.concurrent.TimeUnit;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RScript;
import org.redisson.api.RedissonClient;
import org.redisson.client.codec.StringCodec;
import org.redisson.config.Config;

/**
 * Shows without flashlock that an interrupted {@code tryLock} leaves a lock that Redisson renews for ever.
 * Usage: java -cp REDISSON_JARS RedissonInterrupt.java REDIS_URL [fenced]
 */
public final class RedissonInterrupt {
    /** Keeps Redis busy for half a second, so that the interrupt arrives before the reply. */
    private static final String BUSY = """
            local function now() local time = redis.call('TIME') return time[1] + time[2] / 1e6 end
            local start = now() while now() - start < 0.5 do end""";

    public static void main(String[] args) throws Exception {
        Config config = new Config();
        config.useSingleServer().setAddress(args[0]);
        RedissonClient client = Redisson.create(config);
        String name = "reproduction-" + ProcessHandle.current().pid();
        RLock lock = args.length > 1 ? client.getFencedLock(name) : client.getLock(name);
        lock.lock();
        lock.unlock();

        client.getScript(StringCodec.INSTANCE).evalAsync(RScript.Mode.READ_WRITE, BUSY, RScript.ReturnType.VALUE);
        Thread.sleep(100);
        Thread caller = new Thread(() -> {
            try {
                System.out.println("tryLock returned " + lock.tryLock(5, TimeUnit.SECONDS));
            } catch (InterruptedException | RuntimeException error) {
                System.out.println("tryLock threw " + error);
            }
        });
        caller.start();
        Thread.sleep(200);
        caller.interrupt();
        caller.join();

        Thread.sleep(config.getLockWatchdogTimeout() * 3 / 2);
        boolean isLocked = lock.isLocked();
        System.out.printf("After 1.5 leases: locked %s, for %d ms more%n", isLocked, lock.remainTimeToLive());
        System.exit(isLocked ? 1 : 0);
    }
}
