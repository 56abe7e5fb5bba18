import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.net.URLDecoder;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.Lock;
import java.util.function.Function;
import java.util.jar.JarEntry;
import java.util.jar.JarFile;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The adapter's side of the protocol in docs/verify.md.
 *
 * <p>Each owner is a thread, so locks that belong to a thread need no special care. A cancellation
 * interrupts that thread.
 */
public final class Kit {
    /** One lock as one owner sees it. All its methods run on that owner's thread. */
    public interface Handle {
        boolean acquire(Duration wait) throws Exception;

        void release() throws Exception;

        default boolean isHeld() throws Exception {
            return true;
        }

        default boolean extend() throws Exception {
            return false;
        }

        default Long token() {
            return null;
        }
    }

    /** A handle for any {@link Lock}. */
    public static class LockHandle implements Handle {
        private final Lock lock;

        public LockHandle(Lock lock) {
            this.lock = lock;
        }

        @Override
        public boolean acquire(Duration wait) throws InterruptedException {
            return wait.isZero() ? lock.tryLock() : lock.tryLock(wait.toMillis(), TimeUnit.MILLISECONDS);
        }

        @Override
        public void release() {
            lock.unlock();
        }
    }

    private record Owner(ExecutorService thread, Map<String, Handle> handles, boolean isPersistent) {
        Owner(boolean isPersistent) {
            this(Executors.newSingleThreadExecutor(), new HashMap<>(), isPersistent);
        }
    }

    /** One acquire request, from its arrival until it is refused or released. */
    private static final class Hold {
        final Owner owner;
        Handle handle;
        volatile boolean isGranted;
        volatile boolean isLost;
        private Thread waiter;

        Hold(Owner owner) {
            this.owner = owner;
        }

        boolean acquire(Duration wait) throws Exception {
            setWaiter(Thread.currentThread());
            try {
                isGranted = handle.acquire(wait);
                return isGranted;
            } catch (InterruptedException cancelled) {
                return false;
            } finally {
                setWaiter(null);
                // A cancellation that came too late must not interrupt the next request.
                Thread.interrupted();
            }
        }

        synchronized void setWaiter(Thread thread) {
            waiter = thread;
        }

        synchronized void cancel() {
            if (waiter != null) {
                waiter.interrupt();
            }
        }
    }

    private static final ObjectMapper JSON = new ObjectMapper();
    private static final Pattern JAR_VERSION = Pattern.compile("-(\\d[^/]*)\\.jar$");

    /** The value of {@code --backend}. */
    public final String backend;
    /** The addresses of the servers, as docs/verify.md lists them. */
    public final List<String> servers;
    public final Duration lease;

    private final BufferedReader input =
            new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    private final PrintStream output = new PrintStream(System.out, true, StandardCharsets.UTF_8);
    private final ObjectNode description;
    private final Map<String, Owner> owners = new HashMap<>();
    private final Map<Long, Hold> holds = new ConcurrentHashMap<>();

    /** Reads the first request. From now on, whatever is printed goes to stderr. */
    public Kit() throws IOException {
        System.setOut(System.err);
        JsonNode hello = JSON.readTree(input.readLine());
        backend = hello.get("backend").asText();
        servers = List.of(JSON.treeToValue(hello.get("servers"), String[].class));
        lease = Duration.ofMillis(hello.get("lease_ms").asLong());
        description = object().put("id", hello.get("id").asLong()).put("protocol", 1);
    }

    /** Names the library, whose version is taken from the jar that contains {@code member}. */
    public Kit library(String name, Class<?> member, String settings) throws IOException {
        description.put("name", name).put("version", versionOf(member)).put("settings", settings);
        return this;
    }

    private static String versionOf(Class<?> member) throws IOException {
        String path = member.getProtectionDomain().getCodeSource().getLocation().getPath();
        Matcher version = JAR_VERSION.matcher(path);
        if (version.find()) {
            return version.group(1);
        }
        // Distributions remove the version from a jar's name, but keep Maven's description in it.
        Properties artifact = new Properties();
        if (path.endsWith(".jar")) {
            try (JarFile jar = new JarFile(URLDecoder.decode(path, StandardCharsets.UTF_8))) {
                for (JarEntry entry : jar.stream().filter(it -> it.getName().endsWith("/pom.properties")).toList()) {
                    artifact.load(jar.getInputStream(entry));
                }
            }
        }
        return artifact.getProperty("version", "unknown");
    }

    public Kit capabilities(String... names) {
        ObjectNode capabilities = description.putObject("capabilities");
        for (String name : names) {
            capabilities.put(name, true);
        }
        return this;
    }

    /** Reports that every lock that is now held has been lost, as when a session ends. */
    public void reportLoss() {
        holds.forEach((id, hold) -> {
            if (hold.isGranted && !hold.isLost) {
                hold.isLost = true;
                output.println(object().put("event", "lost").put("hold", id));
            }
        });
    }

    /** Serves requests with the handles that {@code locks} creates by name, and then exits. */
    public void serve(Function<String, Handle> locks) throws IOException {
        output.println(description);
        for (String line; (line = input.readLine()) != null; ) {
            dispatch(JSON.readTree(line), locks);
        }
        Runtime.getRuntime().halt(0);
    }

    private void dispatch(JsonNode request, Function<String, Handle> locks) {
        long id = request.get("id").asLong();
        long holdId = request.path("hold").asLong();
        Hold hold = holds.get(holdId);
        switch (request.get("op").asText()) {
            case "acquire" -> acquire(id, request, locks);
            case "is_held" -> run(id, hold, () -> object().put("held", !hold.isLost && hold.handle.isHeld()));
            case "extend" -> run(id, hold, () -> object().put("extended", hold.handle.extend()));
            case "release" -> run(id, hold, () -> {
                forget(holdId);
                hold.handle.release();
                return object();
            });
            case "cancel" -> {
                if (hold != null) {
                    hold.cancel();
                }
                reply(id, object());
            }
            default -> reply(id, object());
        }
    }

    private void acquire(long id, JsonNode request, Function<String, Handle> locks) {
        Owner owner = request.hasNonNull("owner")
                ? owners.computeIfAbsent(request.get("owner").asText(), name -> new Owner(true))
                : new Owner(false);
        Hold hold = new Hold(owner);
        holds.put(id, hold);
        run(id, hold, () -> {
            try {
                hold.handle = owner.handles.computeIfAbsent(request.get("name").asText(), locks);
                boolean isGranted = hold.acquire(Duration.ofMillis(request.get("wait_ms").asLong()));
                return object().put("acquired", isGranted).put("token", hold.handle.token());
            } finally {
                if (!hold.isGranted) {
                    forget(id);
                }
            }
        });
    }

    private void forget(long holdId) {
        Owner owner = holds.remove(holdId).owner;
        if (!owner.isPersistent) {
            owner.thread.shutdown();
        }
    }

    private void run(long id, Hold hold, Callable<ObjectNode> operation) {
        hold.owner.thread.execute(() -> {
            try {
                reply(id, operation.call());
            } catch (Exception error) {
                reply(id, object().put("error", error.toString()));
            }
        });
    }

    private void reply(long id, ObjectNode fields) {
        output.println(fields.put("id", id));
    }

    private static ObjectNode object() {
        return JSON.createObjectNode();
    }
}
