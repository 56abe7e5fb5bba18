import java.time.Duration;
import java.util.List;
import java.util.function.Consumer;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.config.BaseConfig;
import org.redisson.config.Config;

/**
 * Redisson's RLock, with its watchdog. It runs on every Redis backend but {@code redlock}. The argument
 * {@code retries} raises {@code retryAttempts}.
 */
public final class RedissonAdapter {
    private static final String WAITING =
            "a waiter subscribes, and also retries when the lease ends; the lease is renewed every third";
    static final String DEFAULT_SETTINGS = "Defaults: " + WAITING;
    /** With the default delays between them, an unlock with these attempts outlasts a failover. */
    private static final int RETRY_ATTEMPTS = 20;
    private static final String RETRIES = "retryAttempts = " + RETRY_ATTEMPTS;

    static RedissonClient connect(Kit kit) {
        return connect(kit, server -> { });
    }

    private static RedissonClient connect(Kit kit, Consumer<BaseConfig<?>> customize) {
        Config config = new Config();
        Duration lease = kit.chooseLease(Duration.ofMillis(config.getLockWatchdogTimeout()));
        config.setLockWatchdogTimeout(lease.toMillis());
        String[] servers = kit.servers.toArray(String[]::new);
        customize.accept(switch (kit.backend) {
            case "redis-replica" -> config.useReplicatedServers().addNodeAddress(servers);
            case "redis-sentinel" -> config.useSentinelServers().setMasterName("flashlock").addSentinelAddress(servers);
            case "redis-cluster" -> config.useClusterServers().addNodeAddress(servers);
            default -> config.useSingleServer().setAddress(servers[0]);
        });
        kit.capabilities("redis_cluster");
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
        boolean hasRetries = List.of(args).contains("retries");
        RedissonClient client =
                hasRetries ? connect(kit, server -> server.setRetryAttempts(RETRY_ATTEMPTS)) : connect(kit);
        kit.library("Redisson RLock", Redisson.class, "lockWatchdogTimeout = lease" + (hasRetries ? ", " + RETRIES : ""))
                .defaultSettings(hasRetries ? RETRIES + ", and otherwise defaults: " + WAITING : DEFAULT_SETTINGS)
                .capabilities("renewal", "is_held", "owners", "reentrancy", "cancel", "try_once")
                .serve(name -> handleOf(client.getLock(name)));
    }
}
