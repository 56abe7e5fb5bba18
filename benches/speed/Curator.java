// Apache Curator's InterProcessMutex, as its documentation uses it: a framework for the process, and a mutex and a
// thread for each client. Arguments, rounds and answers are those of `work` in locks.rs.

import java.util.ArrayList;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;

public final class Curator {
    private static final long ROUND_NS = 500_000_000L;
    private static final long TTL_NS = 10_000_000_000L;

    private record Hold(String key, long asked, long granted, long released) {}

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        int clients = Integer.parseInt(args[3]);
        CuratorFramework framework = CuratorAdapter.connect(args[2], (int) (TTL_NS / 1_000_000));
        ExecutorService threads = Executors.newFixedThreadPool(clients);
        Scanner rounds = new Scanner(System.in);
        while (rounds.hasNextLong()) {
            long holdMs = rounds.nextLong();
            List<Callable<List<Hold>>> all = new ArrayList<>();
            for (int n = 0; n < clients; n++) {
                String key = args[4].equals("own") ? "race-" + n : "race";
                all.add(() -> work(framework, key, holdMs));
            }
            StringBuilder journal = new StringBuilder();
            for (Future<List<Hold>> holds : threads.invokeAll(all)) {
                for (Hold hold : holds.get()) {
                    write(journal, hold);
                }
            }
            System.out.println(journal);
        }
        System.exit(0);
    }

    private static List<Hold> work(CuratorFramework framework, String key, long holdMs) throws Exception {
        InterProcessMutex lock = new InterProcessMutex(framework, "/race-curator/" + key);
        List<Hold> holds = new ArrayList<>();
        long until = System.nanoTime() + ROUND_NS;
        while (System.nanoTime() < until) {
            long asked = System.nanoTime();
            lock.acquire();
            long granted = System.nanoTime();
            if (holdMs > 0) {
                Thread.sleep(holdMs);
            }
            holds.add(new Hold(key, asked, granted, System.nanoTime()));
            lock.release();
        }
        return holds;
    }

    /** As src/bench/journal.rs has it. */
    private static void write(StringBuilder journal, Hold hold) {
        String held = "{\"granted\":{\"token\":null,\"valid_until\":" + (hold.granted + TTL_NS) + "}}";
        String owner = ProcessHandle.current().pid() + "-" + journal.length();
        String line = "[%d,\"curator\",{\"lock\":{\"name\":\"%s\",\"owner\":\"%s\",\"step\":%s}}]\n";
        journal.append(String.format(line, hold.asked, hold.key, owner, "\"asked\""));
        journal.append(String.format(line, hold.granted, hold.key, owner, held));
        journal.append(String.format(line, hold.released, hold.key, owner, "\"released\""));
    }
}
