import java.util.ArrayList;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.function.Function;

/** The worker process of the lock benchmark, with a thread per client. {@code lock_worker.rs} describes its protocol. */
final class LockWorker {
    static final int TTL_MS = 10_000;
    private static final long ROUND_NS = 500_000_000L;

    /** Waits for a lock, and returns the action that releases it. */
    interface Lock {
        AutoCloseable acquire() throws Exception;
    }

    private record Hold(String key, long asked, long granted, long released) {}

    private LockWorker() {}

    /** Runs rounds until stdin closes. {@code locks} returns the lock for a key. */
    static void run(String[] args, Function<String, Lock> locks) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        int clients = Integer.parseInt(args[3]);
        ExecutorService threads = Executors.newFixedThreadPool(clients);
        Scanner rounds = new Scanner(System.in);
        while (rounds.hasNextLong()) {
            long holdMs = rounds.nextLong();
            List<Callable<List<Hold>>> all = new ArrayList<>();
            for (int n = 0; n < clients; n++) {
                String key = args[4].equals("own") ? "race-" + n : "race";
                all.add(() -> work(locks.apply(key), key, holdMs));
            }

            StringBuilder journal = new StringBuilder();
            for (Future<List<Hold>> holds : threads.invokeAll(all)) {
                for (Hold hold : holds.get()) {
                    write(journal, args[1], hold);
                }
            }
            System.out.println(journal);
        }
        System.exit(0);
    }

    private static List<Hold> work(Lock lock, String key, long holdMs) throws Exception {
        List<Hold> holds = new ArrayList<>();
        long until = System.nanoTime() + ROUND_NS;
        while (System.nanoTime() < until) {
            long asked = System.nanoTime();
            AutoCloseable release = lock.acquire();
            long granted = System.nanoTime();
            if (holdMs > 0) {
                Thread.sleep(holdMs);
            }
            holds.add(new Hold(key, asked, granted, System.nanoTime()));
            release.close();
        }
        return holds;
    }

    private static void write(StringBuilder journal, String library, Hold hold) {
        long validUntil = hold.granted + TTL_MS * 1_000_000L;
        String granted = "{\"granted\":{\"token\":null,\"valid_until\":" + validUntil + "}}";
        String owner = ProcessHandle.current().pid() + "-" + journal.length();
        String event = ",\"" + library + "\",{\"lock\":{\"name\":\"" + hold.key + "\",\"owner\":\"" + owner + "\",\"step\":";
        journal.append("[" + hold.asked + event + "\"asked\"}}]\n");
        journal.append("[" + hold.granted + event + granted + "}}]\n");
        journal.append("[" + hold.released + event + "\"released\"}}]\n");
    }
}
