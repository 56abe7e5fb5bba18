import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessSemaphoreMutex;
import org.apache.curator.retry.ExponentialBackoffRetry;

/** Reproduces the lease node that an interrupted wait of Curator's semaphore leaves, with the default session. */
public final class CuratorSemaphoreDefects {
    public static void main(String[] args) throws Exception {
        CuratorFramework client = CuratorFrameworkFactory.newClient(args[1], new ExponentialBackoffRetry(1000, 3));
        client.start();
        String path = "/" + Reproduction.NAME;
        InterProcessSemaphoreMutex holder = new InterProcessSemaphoreMutex(client, path);
        InterProcessSemaphoreMutex waiter = new InterProcessSemaphoreMutex(client, path);
        holder.acquire();

        Future<Boolean> wait = Executors.newSingleThreadExecutor().submit(() -> waiter.acquire(1, TimeUnit.MINUTES));
        Thread.sleep(2000);
        wait.cancel(true);
        Thread.sleep(1000);
        holder.release();
        Reproduction.report(!holder.acquire(70, TimeUnit.SECONDS), "an interrupted wait leaves a lease node that blocks");
    }
}
