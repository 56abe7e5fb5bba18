import java.lang.reflect.Field;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.LongSupplier;
import java.util.stream.Stream;
import org.redisson.api.RLock;
import org.redisson.api.RedissonClient;

/** The cases of {@link RedissonDefects} that stress the batched watchdog, for up to a minute each. */
final class RedissonRaces {
    private static final int STRESS_S = 60;
    /** More locks than the watchdog renews in one batch, which is 100. */
    private static final int BUSY_THREADS = 200;
    private static final int HELD_LOCKS = 8;

    /** Each hold has a new owner, so that {@link #lateRenewalReply} cannot be the cause. */
    static void handOver(RedissonClient client) throws Exception {
        AtomicLong owners = new AtomicLong();
        Reproduction.report(expiresWhileHeld(client, 2, owners::incrementAndGet),
                "after a hand-over inside one process, the held lock expires");
    }

    /** Every hold has the same owner. */
    static void lateRenewalReply(RedissonClient client) throws Exception {
        Reproduction.report(expiresWhileHeld(client, 1, () -> 1),
                "a thread unlocks and locks again, and its held lock expires");
    }

    static void releaseDuringRenewal(RedissonClient client) throws Exception {
        List<RLock> held = Stream.generate(() -> newLock(client)).limit(HELD_LOCKS).toList();
        held.forEach(RLock::lock);
        for (int index = 0; index < BUSY_THREADS; index++) {
            new Thread(() -> {
                while (true) {
                    RLock lock = newLock(client);
                    lock.lock();
                    lock.unlock();
                }
            }).start();
        }

        boolean areAllHeld = true;
        for (int second = 0; second < STRESS_S && areAllHeld; second++) {
            Thread.sleep(1000);
            areAllHeld = held.stream().allMatch(RLock::isLocked);
        }
        Reproduction.report(!areAllHeld, "a held lock expires while other locks are released");
    }

    private static RLock newLock(RedissonClient client) {
        return client.getLock(UUID.randomUUID().toString());
    }

    /** Locks and unlocks until the watchdog has forgotten a hold, and keeps that hold for longer than a lease. */
    private static boolean expiresWhileHeld(RedissonClient client, int threads, LongSupplier owners) throws Exception {
        RLock lock = newLock(client);
        Map<?, ?> renewed = renewedLocks(lock);
        CountDownLatch forgotten = new CountDownLatch(1);
        for (int index = 0; index < threads; index++) {
            new Thread(() -> {
                while (forgotten.getCount() > 0) {
                    long owner = owners.getAsLong();
                    if (!lock.tryLockAsync(owner).toCompletableFuture().join()) {
                        continue;
                    }
                    if (lock.isLocked() && !renewed.containsKey(lock.getName())) {
                        forgotten.countDown();
                    } else {
                        lock.unlockAsync(owner).toCompletableFuture().join();
                    }
                }
            }).start();
        }

        if (!forgotten.await(STRESS_S, TimeUnit.SECONDS)) {
            return false;
        }
        Thread.sleep(client.getConfig().getLockWatchdogTimeout() * 7 / 6);
        return !lock.isLocked();
    }

    /** Returns the watchdog's table. Without it, each of thousands of holds would have to last a lease. */
    private static Map<?, ?> renewedLocks(RLock lock) throws ReflectiveOperationException {
        lock.lock();
        lock.unlock();
        Object scheduler = read(lock, "org.redisson.RedissonBaseLock", "renewalScheduler");
        Object task = read(scheduler, "org.redisson.renewal.LockRenewalScheduler", "reference");
        return (Map<?, ?>) read(((AtomicReference<?>) task).get(), "org.redisson.renewal.RenewalTask", "name2entry");
    }

    private static Object read(Object object, String className, String fieldName) throws ReflectiveOperationException {
        Field field = Class.forName(className).getDeclaredField(fieldName);
        field.setAccessible(true);
        return field.get(object);
    }
}
