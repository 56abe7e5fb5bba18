import java.net.URI;
import java.sql.Connection;
import java.sql.Statement;
import java.util.concurrent.Executors;
import java.util.concurrent.locks.Lock;
import javax.sql.DataSource;
import org.springframework.integration.jdbc.lock.DefaultLockRepository;

/** Reproduces an unlock that fails after a transient error of PostgreSQL, with the default time to live. */
public final class SpringJdbc5Defects {
    /** Locks the table while a DELETE waits for this transaction, so that PostgreSQL aborts the DELETE. */
    private static Void completeDeadlock(Connection rival) throws Exception {
        Thread.sleep(500);
        try (Statement statement = rival.createStatement()) {
            statement.execute("LOCK TABLE INT_LOCK");
        }
        rival.commit();
        return null;
    }

    public static void main(String[] args) throws Exception {
        DataSource database = SpringJdbc.connect(URI.create(args[1]));
        Lock lock = SpringJdbc5Adapter.createRegistry(database, DefaultLockRepository.DEFAULT_TTL).obtain(Reproduction.NAME);
        lock.lock();

        Connection rival = database.getConnection();
        rival.setAutoCommit(false);
        rival.createStatement().execute("SELECT FROM INT_LOCK FOR UPDATE");
        var deadlock = Executors.newSingleThreadExecutor().submit(() -> completeDeadlock(rival));

        boolean isUnlockedTwice = false;
        try {
            lock.unlock();
        } catch (IllegalMonitorStateException error) {
            isUnlockedTwice = true;
        }
        deadlock.get();
        Reproduction.report(isUnlockedTwice, "an unlock that retries its DELETE releases the local lock twice");
    }
}
