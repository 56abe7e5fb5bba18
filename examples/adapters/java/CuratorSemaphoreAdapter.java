import org.apache.curator.framework.recipes.locks.InterProcessSemaphoreMutex;

/** Apache Curator's InterProcessSemaphoreMutex, which is not re-entrant. Run it with {@code --backend zookeeper}. */
public final class CuratorSemaphoreAdapter {
    public static void main(String[] args) throws Exception {
        Kit kit = new Kit();
        var client = CuratorAdapter.connectAndWatch(kit);
        kit.library("Curator", InterProcessSemaphoreMutex.class, "InterProcessSemaphoreMutex with session timeout = lease, "
                        + "ExponentialBackoffRetry(1000, 3), and a state listener")
                .capabilities("renewal", "loss_notification", "owners", "cancel", "try_once")
                .serve(name -> new CuratorAdapter.Mutex(new InterProcessSemaphoreMutex(client, "/curator/" + name)));
    }
}
