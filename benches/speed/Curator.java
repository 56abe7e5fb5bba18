import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;

/** Curator's InterProcessMutex as its documentation uses it: one framework, and a mutex per client. */
public final class Curator {
    public static void main(String[] args) throws Exception {
        CuratorFramework framework = CuratorAdapter.connect(args[2], LockWorker.TTL_MS);
        LockWorker.run(args, key -> {
            InterProcessMutex lock = new InterProcessMutex(framework, "/race-curator/" + key);
            return () -> {
                lock.acquire();
                return lock::release;
            };
        });
    }
}
