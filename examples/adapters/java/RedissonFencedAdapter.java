import java.time.Duration;
import java.util.concurrent.TimeUnit;
import org.redisson.api.RFencedLock;
import org.redisson.api.RedissonClient;

/** Redisson's RFencedLock, with its watchdog. It runs on every Redis backend but {@code redlock}. */
public final class RedissonFencedAdapter {
    private static final class FencedLock implements Kit.Handle {
        private final RFencedLock lock;
        private Long token;

        FencedLock(RFencedLock lock) {
            this.lock = lock;
        }

        @Override
        public boolean acquire(Duration wait) {
            // The form without arguments waits for a held lock.
            token = lock.tryLockAndGetToken(wait.toMillis(), TimeUnit.MILLISECONDS);
            return token != null;
        }

        @Override
        public void release() {
            lock.unlock();
        }

        @Override
        public boolean isHeld() {
            return lock.isHeldByCurrentThread();
        }

        @Override
        public Long token() {
            return token;
        }
    }

    public static void main(String[] args) throws Exception {
        Kit kit = new Kit();
        RedissonClient client = RedissonAdapter.connect(kit);
        kit.library("Redisson RFencedLock", RFencedLock.class, "tryLockAndGetToken, with lockWatchdogTimeout = lease")
                .defaultSettings(RedissonAdapter.DEFAULT_SETTINGS)
                .capabilities("renewal", "fencing_token", "is_held", "owners", "reentrancy", "cancel", "try_once")
                .serve(name -> new FencedLock(client.getFencedLock(name)));
    }
}
