import java.time.Duration;
import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessLock;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.ExponentialBackoffRetry;

/** Apache Curator's InterProcessMutex. Run it with {@code --backend zookeeper}. */
public final class CuratorAdapter {
    record Mutex(InterProcessLock mutex) implements Kit.Handle {
        @Override
        public boolean acquire(Duration wait) throws Exception {
            return mutex.acquire(wait.toMillis(), TimeUnit.MILLISECONDS);
        }

        @Override
        public void release() throws Exception {
            mutex.release();
        }
    }

    static CuratorFramework connect(String servers, int leaseMs) throws InterruptedException {
        CuratorFramework client = CuratorFrameworkFactory.newClient(
                servers, leaseMs, leaseMs, new ExponentialBackoffRetry(1000, 3));
        client.start();
        client.blockUntilConnected();
        return client;
    }

    /** Connects to the kit's servers, and reports a lost connection as the loss of every lock. */
    static CuratorFramework connectAndWatch(Kit kit) throws InterruptedException {
        CuratorFramework client = connect(String.join(",", kit.servers), (int) kit.lease.toMillis());
        // The documentation recommends watching for the states SUSPENDED and LOST.
        client.getConnectionStateListenable().addListener((source, state) -> {
            if (!state.isConnected()) {
                kit.reportLoss();
            }
        });
        return client;
    }

    public static void main(String[] args) throws Exception {
        Kit kit = new Kit();
        CuratorFramework client = connectAndWatch(kit);
        kit.library("Curator", InterProcessMutex.class, "InterProcessMutex with session timeout = lease, "
                        + "ExponentialBackoffRetry(1000, 3), and a state listener")
                .capabilities("renewal", "loss_notification", "owners", "reentrancy", "cancel", "try_once")
                .serve(name -> new Mutex(new InterProcessMutex(client, "/curator/" + name)));
    }
}
