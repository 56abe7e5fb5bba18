// Apache Curator's InterProcessMutex. Run it with `--backend zookeeper`.

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.ExponentialBackoffRetry;

public final class CuratorAdapter {
    /** `release` completes with the id of the release request. */
    private record Hold(AtomicBoolean isLost, CompletableFuture<Long> release) {}

    private static final ObjectMapper JSON = new ObjectMapper();
    private static final Map<Long, Hold> HOLDS = new ConcurrentHashMap<>();
    private static CuratorFramework client;

    static CuratorFramework connect(String servers, int leaseMs) throws InterruptedException {
        CuratorFramework client = CuratorFrameworkFactory.newClient(
                servers, leaseMs, leaseMs, new ExponentialBackoffRetry(1000, 3));
        client.start();
        client.blockUntilConnected();
        return client;
    }

    public static void main(String[] args) throws Exception {
        ExecutorService threads = Executors.newCachedThreadPool();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            JsonNode request = JSON.readTree(line);
            long id = request.get("id").asLong();
            long hold = request.path("hold").asLong();
            switch (request.get("op").asText()) {
                case "hello" -> hello(id, request);
                case "acquire" -> threads.execute(() -> acquireAndRelease(id, request));
                case "is_held" -> send(reply(id).put("held", !HOLDS.get(hold).isLost.get()));
                case "release" -> HOLDS.remove(hold).release.complete(id);
                default -> send(reply(id));
            }
        }
        System.exit(0);
    }

    private static void hello(long id, JsonNode request) throws Exception {
        String[] servers = JSON.treeToValue(request.get("servers"), String[].class);
        client = connect(String.join(",", servers), request.get("lease_ms").asInt());
        // The documentation recommends watching for the states SUSPENDED and LOST.
        client.getConnectionStateListenable().addListener((source, state) ->
                HOLDS.forEach((holdId, hold) -> {
                    if (!state.isConnected() && !hold.isLost.getAndSet(true)) {
                        send(JSON.createObjectNode().put("event", "lost").put("hold", holdId));
                    }
                }));

        Properties artifact = new Properties();
        artifact.load(InterProcessMutex.class.getResourceAsStream(
                "/META-INF/maven/org.apache.curator/curator-recipes/pom.properties"));
        ObjectNode reply = reply(id).put("protocol", 1).put("name", "Curator")
                .put("version", artifact.getProperty("version"))
                .put("settings", "InterProcessMutex with session timeout = lease, "
                        + "ExponentialBackoffRetry(1000, 3), and a state listener");
        reply.putObject("capabilities").put("renewal", true).put("loss_notification", true);
        send(reply);
    }

    /** A mutex belongs to the thread that acquired it, so this thread waits for the release. */
    private static void acquireAndRelease(long id, JsonNode request) {
        long pending = id;
        try {
            var mutex = new InterProcessMutex(client, "/curator/" + request.get("name").asText());
            if (!mutex.acquire(request.get("wait_ms").asLong(), TimeUnit.MILLISECONDS)) {
                send(reply(id).put("acquired", false));
                return;
            }
            Hold hold = new Hold(new AtomicBoolean(), new CompletableFuture<>());
            HOLDS.put(id, hold);
            send(reply(id).put("acquired", true));

            pending = hold.release.get();
            mutex.release();
            send(reply(pending));
        } catch (Exception error) {
            send(reply(pending).put("error", error.toString()));
        }
    }

    private static ObjectNode reply(long id) {
        return JSON.createObjectNode().put("id", id);
    }

    private static void send(JsonNode message) {
        System.out.println(message);
    }
}
