import org.apache.curator.framework.recipes.locks.InterProcessSemaphoreMutex;

/** Apache Curator's InterProcessSemaphoreMutex, which is not re-entrant. Run it with {@code --backend zookeeper}. */
public final class CuratorSemaphoreAdapter {
    public static void main(String[] args) throws Exception {
        Kit kit = new Kit();
        var client = CuratorAdapter.connectAndWatch(kit);
        kit.library("Curator", InterProcessSemaphoreMutex.class, "InterProcessSemaphoreMutex with session timeout = lease, "
                        + "ExponentialBackoffRetry(1000, 3), and a state listener")
                .defaultSettings("Defaults, with ExponentialBackoffRetry(1000, 3): a waiter queues for an inner mutex, "
                        + "and then watches the holder; heartbeats keep the session alive")
                .capabilities("renewal", "loss_notification", "owners", "cancel", "try_once")
                .serve(name -> new CuratorAdapter.Mutex(new InterProcessSemaphoreMutex(client, "/curator/" + name)));
    }
}
