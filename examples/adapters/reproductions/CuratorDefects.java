import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.ExponentialBackoffRetry;

/** Reproduces the node that an interrupted acquire of Curator leaves, with the default session. */
public final class CuratorDefects {
    public static void main(String[] args) throws Exception {
        CuratorFramework client = CuratorFrameworkFactory.newClient(args[1], new ExponentialBackoffRetry(1000, 3));
        client.start();
        InterProcessMutex lock = new InterProcessMutex(client, "/" + Reproduction.NAME);
        lock.acquire();
        lock.release();

        Thread.currentThread().interrupt();
        try {
            lock.acquire();
            lock.release();
        } catch (InterruptedException error) {
            Thread.interrupted();
        }
        Reproduction.report(!lock.acquire(70, TimeUnit.SECONDS), "an interrupted acquire leaves a node that blocks");
    }
}
