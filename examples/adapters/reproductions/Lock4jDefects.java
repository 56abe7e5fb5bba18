import com.baomidou.lock.LockTemplate;
import java.util.concurrent.CompletableFuture;
import org.redisson.Redisson;
import org.redisson.config.Config;

/** Reproduces an inner release of lock4j that frees the outer hold, with the default settings. */
public final class Lock4jDefects {
    public static void main(String[] args) throws Exception {
        Config config = new Config();
        config.useSingleServer().setAddress(args[1].split(",")[0]);
        LockTemplate locks = Lock4jAdapter.createTemplate(Redisson.create(config));
        locks.lock(Reproduction.NAME);
        locks.releaseLock(locks.lock(Reproduction.NAME));
        boolean isFree = CompletableFuture.supplyAsync(() -> locks.lock(Reproduction.NAME)).join() != null;
        Reproduction.report(isFree, "another thread acquires the lock after the inner release");
    }
}
