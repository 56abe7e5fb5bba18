import com.baomidou.lock.LockInfo;
import com.baomidou.lock.LockTemplate;
import com.baomidou.lock.executor.RedissonLockExecutor;
import com.baomidou.lock.spring.boot.autoconfigure.Lock4jProperties;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.List;
import org.redisson.Redisson;
import org.redisson.config.Config;

/** lock4j's LockTemplate on Redisson, with a fixed expiry. Run it with {@code --backend redis}. */
public final class Lock4jAdapter {
    static LockTemplate connect(String url) throws Exception {
        Config config = new Config();
        config.useSingleServer().setAddress(url);
        LockTemplate template = new LockTemplate();
        template.setProperties(new Lock4jProperties());
        template.setExecutors(List.of(new RedissonLockExecutor(Redisson.create(config))));
        template.afterPropertiesSet();
        return template;
    }

    public static void main(String[] args) throws Exception {
        Kit kit = new Kit();
        LockTemplate template = connect(kit.servers.get(0));
        kit.library("lock4j", LockTemplate.class, "On Redisson, with expire = lease")
                .capabilities("owners", "reentrancy", "try_once")
                .serve(name -> new Kit.Handle() {
                    private final Deque<LockInfo> holds = new ArrayDeque<>();

                    @Override
                    public boolean acquire(Duration wait) {
                        LockInfo hold = template.lock(name, kit.lease.toMillis(), wait.toMillis());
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
