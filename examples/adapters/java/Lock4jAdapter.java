import com.baomidou.lock.LockInfo;
import com.baomidou.lock.LockTemplate;
import com.baomidou.lock.executor.RedissonLockExecutor;
import com.baomidou.lock.spring.boot.autoconfigure.Lock4jProperties;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import org.redisson.api.RedissonClient;

/**
 * lock4j's LockTemplate on Redisson. It runs on every Redis backend but {@code redlock}. A verification
 * gives it a fixed expiry, and a comparison its default, which is Redisson's watchdog.
 */
public final class Lock4jAdapter {
    /** The default {@code expire} of the annotation {@code @Lock4j}. */
    private static final long NO_FIXED_EXPIRY = -1;

    static LockTemplate createTemplate(RedissonClient client) throws Exception {
        LockTemplate template = new LockTemplate();
        template.setProperties(new Lock4jProperties());
        template.setExecutors(List.of(new RedissonLockExecutor(client)));
        template.afterPropertiesSet();
        return template;
    }

    public static void main(String[] args) throws Exception {
        Kit kit = new Kit();
        LockTemplate template = createTemplate(RedissonAdapter.connect(kit));
        long expireMs = kit.defaults ? NO_FIXED_EXPIRY : kit.lease.toMillis();
        if (kit.defaults) {
            kit.capabilities("renewal");
        }
        kit.library("lock4j", LockTemplate.class, "On Redisson, with expire = lease")
                .defaultSettings("Defaults, on Redisson: a waiter subscribes, and also retries when the lease ends; "
                        + "the lease is renewed every third")
                .capabilities("owners", "reentrancy", "try_once")
                .serve(name -> new Kit.Handle() {
                    private final Deque<LockInfo> holds = new ArrayDeque<>();

                    @Override
                    public boolean acquire(Duration wait) {
                        LockInfo hold = template.lock(name, expireMs, wait.toMillis());
                        return hold != null && holds.add(hold);
                    }

                    @Override
                    public void release() {
                        if (!template.releaseLock(holds.removeLast())) {
                            throw new IllegalStateException("releaseLock returned false");
                        }
                    }
                });
    }
}
