import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.stream.IntStream;
import org.redisson.Redisson;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;
import org.redisson.config.Config;

/** Reproduces Redisson's defects with its default settings. */
public final class RedissonDefects {
    private static final long LEASE_MS = new Config().getLockWatchdogTimeout();
    /** For a race that has one chance per renewal. */
    private static final long SHORT_LEASE_MS = 3000;
    /** The hash tag of a cluster's first slot. */
    private static final String SLOT_ZERO = "{06S}";
    private static final int MANY_LOCKS = 3000;

    public static void main(String[] args) throws Exception {
        String[] servers = args[1].split(",");
        switch (args[0]) {
            case "interrupt" -> interrupt(servers[0], single(servers[0]).getLock(Reproduction.NAME));
            // Old releases lack this method.
            case "interrupt-fenced" -> interrupt(servers[0], (RLock) RedissonClient.class
                    .getMethod("getFencedLock", String.class).invoke(single(servers[0]), Reproduction.NAME));
            case "renewal-error" ->
                Reproduction.report(!failOneRenewal(servers[0]).isLocked(), "one failed renewal ends the lock");
            case "later-hold" -> laterHold(servers[0]);
            case "deleted-key" -> deletedKey(servers[0]);
            case "hand-over" -> RedissonRaces.handOver(single(servers[0]));
            case "late-renewal-reply" -> RedissonRaces.lateRenewalReply(single(servers[0]));
            case "release-during-renewal" -> RedissonRaces.releaseDuringRenewal(single(servers[0], SHORT_LEASE_MS));
            case "resend-single" -> resend(servers[0], warmUp(single(servers[0]).getLock(Reproduction.NAME)));
            case "resend" -> resend(servers[0], replicated(servers));
            case "resend-sentinel" -> resend(servers[0], warmUp(sentinel(servers[1], args[2]).getLock(Reproduction.NAME)));
            case "resend-cluster" ->
                resend(servers[0], warmUp(cluster(servers[0], LEASE_MS).getLock(SLOT_ZERO + Reproduction.NAME)));
            case "many-slots" -> manyLocks(cluster(servers[0], Long.parseLong(args[2])), "");
            case "one-slot" -> manyLocks(cluster(servers[0], Long.parseLong(args[2])), SLOT_ZERO);
            case "ignored-wait" -> ignoredWait(servers);
            default -> throw new IllegalArgumentException(args[0]);
        }
    }

    private static RedissonClient single(String url) {
        return single(url, LEASE_MS);
    }

    private static RedissonClient single(String url, long leaseMs) {
        Config config = new Config();
        config.setLockWatchdogTimeout(leaseMs);
        config.useSingleServer().setAddress(url);
        return Redisson.create(config);
    }

    private static RedissonClient sentinel(String url, String masterName) {
        Config config = new Config();
        config.useSentinelServers().setMasterName(masterName).addSentinelAddress(url);
        return Redisson.create(config);
    }

    private static RedissonClient cluster(String url, long leaseMs) {
        Config config = new Config();
        config.setLockWatchdogTimeout(leaseMs);
        config.useClusterServers().addNodeAddress(url);
        return Redisson.create(config);
    }

    private static RLock replicated(String[] servers) throws Exception {
        String[] master = servers[0].replace("redis://", "").split(":");
        Reproduction.redis(servers[1], "REPLICAOF", master[0], master[1]).waitFor();
        Thread.sleep(8000);
        Config config = new Config();
        config.useReplicatedServers().addNodeAddress(servers[0], servers[1]);
        return warmUp(Redisson.create(config).getLock(Reproduction.NAME));
    }

    private static RLock warmUp(RLock lock) {
        lock.lock();
        lock.unlock();
        return lock;
    }

    private static boolean tryLock(RLock lock) {
        try {
            return lock.tryLock(10, TimeUnit.SECONDS);
        } catch (InterruptedException | RuntimeException error) {
            System.out.println("tryLock threw " + error);
            return false;
        }
    }

    private static void interrupt(String url, RLock lock) throws Exception {
        warmUp(lock);
        Reproduction.keepBusy(url, 1000);
        Thread caller = new Thread(() -> {
            if (tryLock(lock)) {
                lock.unlock();
            }
        });
        caller.start();
        Thread.sleep(200);
        caller.interrupt();
        Thread.sleep(LEASE_MS * 3 / 2);
        Reproduction.report(lock.isLocked(), "an interrupted tryLock leaves a lock that is renewed");
    }

    /** Holds a lock for longer than a lease, and has Redis refuse its first renewal. */
    private static RLock failOneRenewal(String url) throws Exception {
        RLock lock = single(url).getLock(Reproduction.NAME);
        lock.lock();
        Reproduction.redis(url, "ACL", "SETUSER", "default", "-eval", "-evalsha").waitFor();
        Thread.sleep(LEASE_MS / 2);
        Reproduction.redis(url, "ACL", "SETUSER", "default", "+@all").waitFor();
        Thread.sleep(LEASE_MS * 2 / 3);
        return lock;
    }

    private static void laterHold(String url) throws Exception {
        RLock lock = failOneRenewal(url);
        if (lock.isHeldByCurrentThread()) {
            lock.unlock();
        }
        CompletableFuture.runAsync(lock::lock).join();
        Thread.sleep(LEASE_MS * 7 / 6);
        Reproduction.report(!lock.isLocked(), "the next hold of that name is not renewed");
    }

    private static void deletedKey(String url) throws Exception {
        RLock lock = single(url).getLock(Reproduction.NAME);
        lock.lock();
        Reproduction.redis(url, "DEL", Reproduction.NAME).waitFor();
        Thread.sleep(LEASE_MS / 2);
        CompletableFuture.runAsync(lock::lock).join();
        Thread.sleep(LEASE_MS * 7 / 6);
        Reproduction.report(!lock.isLocked(), "after a key is deleted, the next hold of that name is not renewed");
    }

    private static void resend(String url, RLock lock) throws Exception {
        Reproduction.keepBusy(url, 4800);
        boolean isGranted = tryLock(lock);
        if (isGranted) {
            lock.unlock();
        }
        Reproduction.report(isGranted && lock.isLocked(), "after a late reply, one unlock does not free the lock");
    }

    private static void manyLocks(RedissonClient client, String prefix) throws Exception {
        List<RLock> locks = IntStream.range(0, MANY_LOCKS)
                .mapToObj(number -> client.getLock(prefix + Reproduction.NAME + "-" + number))
                .toList();
        locks.forEach(RLock::lock);
        Thread.sleep(2 * client.getConfig().getLockWatchdogTimeout());
        long lost = locks.stream().filter(lock -> !lock.isLocked()).count();
        Reproduction.report(lost > 0, lost + " of " + MANY_LOCKS + " held locks have expired");
    }

    private static void ignoredWait(String[] servers) throws Exception {
        RLock lock = replicated(servers);
        Reproduction.redis(servers[1], "CLIENT", "PAUSE", "60000", "WRITE").waitFor();
        Reproduction.report(tryLock(lock), "the lock is granted although no replica has acknowledged it");
    }
}
