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
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.locks.Lock;
import java.util.function.Function;
import java.util.jar.JarEntry;
import java.util.jar.JarFile;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The adapter's side of the protocol in docs/tools/verify-reference.md.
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

    /** A lock whose call has no timeout. Pass it to {@link Kit#blocking}. */
    public interface BlockingHandle extends Handle {
        void lock() throws Exception;

        @Override
        default boolean acquire(Duration wait) throws Exception {
            lock();
            return true;
        }
    }

    /** A blocking call, and the thread that makes it and therefore owns its lock. */
    private record Call(BlockingHandle handle, ExecutorService thread) {
        <T> T run(Callable<T> operation) throws ExecutionException, InterruptedException {
            return thread.submit(operation).get();
        }

        Void release() throws Exception {
            thread.shutdown();
            handle.release();
            return null;
        }
    }

    private static final class BlockingCalls {
        private final Function<String, BlockingHandle> locks;
        /** Each name with a pending call has an entry, which may be empty. */
        private final Map<String, Deque<CompletableFuture<Call>>> waiters = new HashMap<>();

        BlockingCalls(Function<String, BlockingHandle> locks) {
            this.locks = locks;
        }

        /** Returns the call that has been granted the lock, or null if the wait has ended. */
        Call await(String name, Duration wait) throws ExecutionException, InterruptedException {
            CompletableFuture<Call> waiter = join(name);
            try {
                return waiter.get(wait.toMillis(), TimeUnit.MILLISECONDS);
            } catch (TimeoutException | InterruptedException ended) {
                return leave(name, waiter) ? null : waiter.get();
            }
        }

        private synchronized CompletableFuture<Call> join(String name) {
            if (!waiters.containsKey(name)) {
                start(name, new ArrayDeque<>());
            }
            CompletableFuture<Call> waiter = new CompletableFuture<>();
            waiters.get(name).add(waiter);
            return waiter;
        }

        /** Returns false if the waiter has been served. */
        private synchronized boolean leave(String name, CompletableFuture<Call> waiter) {
            return waiters.containsKey(name) && waiters.get(name).remove(waiter);
        }

        private void start(String name, Deque<CompletableFuture<Call>> queue) {
            waiters.put(name, queue);
            ExecutorService thread = Executors.newSingleThreadExecutor();
            thread.execute(() -> call(name, thread));
        }

        private void call(String name, ExecutorService thread) {
            Call call;
            try {
                call = new Call(locks.apply(name), thread);
                call.handle.lock();
            } catch (Exception error) {
                thread.shutdown();
                next(name).ifPresentOrElse(waiter -> waiter.completeExceptionally(error), error::printStackTrace);
                return;
            }
            next(name).ifPresentOrElse(waiter -> waiter.complete(call), () -> releaseUnwanted(call));
        }

        /** Removes and returns the longest waiter, and starts a new call if others remain. */
        private synchronized Optional<CompletableFuture<Call>> next(String name) {
            Deque<CompletableFuture<Call>> queue = waiters.remove(name);
            CompletableFuture<Call> first = queue.poll();
            if (!queue.isEmpty()) {
                start(name, queue);
            }
            return Optional.ofNullable(first);
        }

        private static void releaseUnwanted(Call call) {
            try {
                call.release();
            } catch (Exception error) {
                error.printStackTrace();
            }
        }
    }

    /** Waits for the pending call of a name, and then forwards each operation to that call's thread. */
    private static final class WaitingHandle implements Handle {
        private final BlockingCalls calls;
        private final String name;
        private Call granted;

        WaitingHandle(BlockingCalls calls, String name) {
            this.calls = calls;
            this.name = name;
        }

        @Override
        public boolean acquire(Duration wait) throws Exception {
            granted = calls.await(name, wait);
            return granted != null;
        }

        @Override
        public void release() throws Exception {
            granted.run(granted::release);
        }

        @Override
        public boolean isHeld() throws Exception {
            return granted.run(granted.handle::isHeld);
        }

        @Override
        public boolean extend() throws Exception {
            return granted.run(granted.handle::extend);
        }

        @Override
        public Long token() {
            return granted == null ? null : CompletableFuture.supplyAsync(granted.handle::token, granted.thread).join();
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
    /** The addresses of the servers, as docs/tools/verify-reference.md lists them. */
    public final List<String> servers;
    /** The requested lease. See also {@link #chooseLease}. */
    public final Duration lease;
    /** Whether the library should run with its default settings, as {@code flashlock compare} requests. */
    public final boolean defaults;
    /** Whether {@link #lease} applies in spite of {@link #defaults}, as {@code --lease-ms} requests. */
    public final boolean fixedLease;

    private final BufferedReader input =
            new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    private final PrintStream output = new PrintStream(System.out, true, StandardCharsets.UTF_8);
    private final ObjectNode description;
    private final ObjectNode capabilities;
    private final Map<String, Owner> owners = new HashMap<>();
    private final Map<Long, Hold> holds = new ConcurrentHashMap<>();
    private String defaultSettings;

    /** Reads the first request. From now on, whatever is printed goes to stderr. */
    public Kit() throws IOException {
        System.setOut(System.err);
        JsonNode hello = JSON.readTree(input.readLine());
        backend = hello.get("backend").asText();
        servers = List.of(JSON.treeToValue(hello.get("servers"), String[].class));
        lease = Duration.ofMillis(hello.get("lease_ms").asLong());
        defaults = hello.path("defaults").asBoolean();
        fixedLease = hello.path("fixed_lease").asBoolean();
        description = object().put("id", hello.get("id").asLong()).put("protocol", 1);
        capabilities = description.putObject("capabilities");
        if (fixedLease) {
            reportLease(lease);
        }
    }

    /**
     * Returns the lease to configure. With {@link #defaults}, and without {@link #fixedLease}, that is the
     * library's own, which is then reported.
     */
    public Duration chooseLease(Duration libraryDefault) {
        if (!defaults || fixedLease) {
            return lease;
        }
        reportLease(libraryDefault);
        return libraryDefault;
    }

    /** Reports the lease in effect with {@link #defaults}, such as a session timeout that the server has chosen. */
    public void reportLease(Duration actual) {
        description.put("lease_ms", actual.toMillis());
    }

    /** Names the library, whose version is taken from the jar that contains {@code member}. */
    public Kit library(String name, Class<?> member, String settings) throws IOException {
        description.put("name", name).put("version", versionOf(member)).put("settings", settings);
        return this;
    }

    /** Says how the library waits and renews with {@link #defaults}. It replaces the settings of {@link #library}. */
    public Kit defaultSettings(String settings) {
        defaultSettings = settings;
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

    /** Declares capabilities, in addition to those of earlier calls. */
    public Kit capabilities(String... names) {
        for (String name : names) {
            capabilities.put(name, true);
        }
        return this;
    }

    /**
     * Adapts a lock call that has no timeout for {@link #serve}, so that short attempts do not fill the
     * library's queue. One call per name stays pending after its attempt has ended, and serves the next
     * attempt. A grant that no attempt waits for is released immediately.
     *
     * <p>A call passes from one attempt to another, so do not declare {@code owners}, {@code cancel} or
     * {@code try_once}.
     */
    public static Function<String, Handle> blocking(Function<String, BlockingHandle> locks) {
        BlockingCalls calls = new BlockingCalls(locks);
        return name -> new WaitingHandle(calls, name);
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
        if (defaults && defaultSettings != null) {
            description.put("settings", defaultSettings);
        }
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
