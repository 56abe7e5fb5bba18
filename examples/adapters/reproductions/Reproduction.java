import java.util.ArrayList;
import java.util.List;

/** What the Java reproductions share. Each takes the arguments CASE and SERVERS. */
final class Reproduction {
    static final String NAME = "reproduction-" + ProcessHandle.current().pid();

    /** Runs a command with redis-cli, so that it does not depend on the library. */
    static Process redis(String url, String... command) throws Exception {
        List<String> line = new ArrayList<>(List.of("redis-cli", "-u", url));
        line.addAll(List.of(command));
        return new ProcessBuilder(line).start();
    }

    /** Keeps Redis from replying for some time. It still executes every command afterwards. */
    static void keepBusy(String url, long ms) throws Exception {
        redis(url, "EVAL", """
                local function now() local time = redis.call('TIME') return time[1] * 1e3 + time[2] / 1e3 end
                local start = now() while now() - start < tonumber(ARGV[1]) do end""", "0", Long.toString(ms));
        Thread.sleep(200);
    }

    static void report(boolean isReproduced, String defect) {
        System.out.println((isReproduced ? "Reproduced: " : "Not reproduced: ") + defect);
        Runtime.getRuntime().halt(isReproduced ? 1 : 0);
    }
}
