import java.time.Duration;
import java.util.concurrent.TimeUnit;
import org.apache.curator.RetryPolicy;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessLock;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.ExponentialBackoffRetry;

/** Apache Curator's InterProcessMutex. Run it with {@code --backend zookeeper}. */
public final class CuratorAdapter {
    /** Curator has no default policy. This one is from its documentation. */
    private static final RetryPolicy RETRIES = new ExponentialBackoffRetry(1000, 3);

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
        return start(CuratorFrameworkFactory.newClient(servers, leaseMs, leaseMs, RETRIES));
    }

    private static CuratorFramework start(CuratorFramework client) throws InterruptedException {
        client.start();
        client.blockUntilConnected();
        return client;
    }

    /** Connects to the kit's servers, and reports a lost connection as the loss of every lock. */
    static CuratorFramework connectAndWatch(Kit kit) throws Exception {
        String servers = String.join(",", kit.servers);
        CuratorFramework client;
        if (kit.defaults) {
            CuratorFrameworkFactory.Builder builder = CuratorFrameworkFactory.builder();
            if (kit.fixedLease) {
                builder.sessionTimeoutMs((int) kit.lease.toMillis());
            }
            client = start(builder.connectString(servers).retryPolicy(RETRIES).build());
            // The server keeps the session timeout between 2 and 20 of its ticks.
            kit.reportLease(Duration.ofMillis(client.getZookeeperClient().getZooKeeper().getSessionTimeout()));
        } else {
            client = connect(servers, (int) kit.lease.toMillis());
        }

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
                .defaultSettings("Defaults, with ExponentialBackoffRetry(1000, 3): a waiter watches its predecessor; "
                        + "heartbeats keep the session alive")
                .capabilities("renewal", "loss_notification", "owners", "reentrancy", "cancel", "try_once")
                .serve(name -> new Mutex(new InterProcessMutex(client, "/curator/" + name)));
    }
}
