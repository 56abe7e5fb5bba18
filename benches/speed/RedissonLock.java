import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

/** Redisson's RLock with its default settings, which include the watchdog. */
public final class RedissonLock {
    public static void main(String[] args) throws Exception {
        Config config = new Config();
        config.useSingleServer().setAddress(args[2]);
        RedissonClient client = Redisson.create(config);
        LockWorker.run(args, key -> {
            RLock lock = client.getLock("redisson:" + key);
            return () -> {
                lock.lock();
                return lock::unlock;
            };
        });
    }
}
