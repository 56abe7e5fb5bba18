import org.redisson.Redisson;
import org.redisson.api.RedissonClient;

/** Redisson's fair lock, with its watchdog. It runs on every Redis backend but {@code redlock}. */
public final class RedissonFairAdapter {
    public static void main(String[] args) throws Exception {
        Kit kit = new Kit();
        RedissonClient client = RedissonAdapter.connect(kit);
        kit.library("Redisson fair lock", Redisson.class, "lockWatchdogTimeout = lease")
                .defaultSettings("Defaults: a waiter queues in Redis and subscribes, and a dead one blocks the queue "
                        + "for its wait time; the lease is renewed every third")
                .capabilities("renewal", "is_held", "owners", "reentrancy", "cancel", "try_once")
                .serve(name -> RedissonAdapter.handleOf(client.getFairLock(name)));
    }
}
