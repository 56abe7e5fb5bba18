import com.baomidou.lock.LockTemplate;
import java.util.concurrent.CompletableFuture;

/** Reproduces an inner release of lock4j that frees the outer hold, with the default settings. */
public final class Lock4jDefects {
    public static void main(String[] args) throws Exception {
        LockTemplate locks = Lock4jAdapter.connect(args[1].split(",")[0]);
        locks.lock(Reproduction.NAME);
        locks.releaseLock(locks.lock(Reproduction.NAME));
        boolean isFree = CompletableFuture.supplyAsync(() -> locks.lock(Reproduction.NAME)).join() != null;
        Reproduction.report(isFree, "another thread acquires the lock after the inner release");
    }
}
