import java.net.URI;
import java.util.concurrent.locks.Lock;
import javax.sql.DataSource;
import org.springframework.integration.jdbc.lock.JdbcLockRegistry;

/** Reproduces a takeover by a process whose clock is ahead, with the default time to live. Needs faketime. */
public final class SpringJdbcDefects {
    private static final int GRANTED = 10;

    public static void main(String[] args) throws Exception {
        DataSource database = SpringJdbc.connect(URI.create(args[1]));
        Lock lock = new JdbcLockRegistry(SpringJdbcAdapter.createRepository(database)).obtain("reproduction");
        if (args[0].equals("contend")) {
            System.out.println("ready");
            System.in.read();
            System.exit(lock.tryLock() ? GRANTED : 0);
        }

        Process rival = new ProcessBuilder("faketime", "-m", "--exclude-monotonic", "-f", "+60s", "java", "-cp",
                System.getProperty("java.class.path"), "SpringJdbcDefects", "contend", args[1]).start();
        rival.getInputStream().read();
        lock.lock();
        rival.getOutputStream().close();
        Reproduction.report(rival.waitFor() == GRANTED, "a process whose clock is a minute ahead takes a held lock");
    }
}
