import java.time.Duration;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

/** Redisson's RLock, with its watchdog. It runs on every Redis backend but {@code redlock}. */
public final class RedissonAdapter {
    static final String DEFAULT_SETTINGS =
            "Defaults: a waiter subscribes, and also retries when the lease ends; the lease is renewed every third";

    static RedissonClient connect(Kit kit) {
        Config config = new Config();
        Duration lease = kit.chooseLease(Duration.ofMillis(config.getLockWatchdogTimeout()));
        config.setLockWatchdogTimeout(lease.toMillis());
        String[] servers = kit.servers.toArray(String[]::new);
        switch (kit.backend) {
            case "redis-replica" -> config.useReplicatedServers().addNodeAddress(servers);
            case "redis-sentinel" -> config.useSentinelServers().setMasterName("flashlock").addSentinelAddress(servers);
            case "redis-cluster" -> config.useClusterServers().addNodeAddress(servers);
            default -> config.useSingleServer().setAddress(servers[0]);
        }
        return Redisson.create(config);
    }

    static Kit.Handle handleOf(RLock lock) {
        return new Kit.LockHandle(lock) {
            @Override
            public boolean isHeld() {
                return lock.isHeldByCurrentThread();
            }
        };
    }

    public static void main(String[] args) throws Exception {
        Kit kit = new Kit();
        RedissonClient client = connect(kit);
        kit.library("Redisson RLock", Redisson.class, "lockWatchdogTimeout = lease")
                .defaultSettings(DEFAULT_SETTINGS)
                .capabilities("renewal", "is_held", "owners", "reentrancy", "cancel", "try_once")
                .serve(name -> handleOf(client.getLock(name)));
    }
}
