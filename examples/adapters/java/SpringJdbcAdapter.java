import java.net.URI;
import javax.sql.DataSource;
import org.springframework.integration.jdbc.lock.DefaultLockRepository;
import org.springframework.integration.jdbc.lock.JdbcLockRegistry;
import org.springframework.jdbc.support.JdbcTransactionManager;

/** Spring Integration's JdbcLockRegistry. Run it with {@code --backend postgres} or {@code mysql}. */
public final class SpringJdbcAdapter {
    static DefaultLockRepository createRepository(DataSource database) {
        DefaultLockRepository repository = new DefaultLockRepository(database);
        repository.setTransactionManager(new JdbcTransactionManager(database));
        repository.afterPropertiesSet();
        repository.afterSingletonsInstantiated();
        return repository;
    }

    public static void main(String[] args) throws Exception {
        Kit kit = new Kit();
        URI server = URI.create(kit.servers.get(0));
        DataSource database = kit.defaults ? SpringJdbc.connectWithDefaultPool(server) : SpringJdbc.connect(server);
        JdbcLockRegistry registry =
                new JdbcLockRegistry(createRepository(database), kit.chooseLease(JdbcLockRegistry.DEFAULT_TTL));
        kit.library("Spring Integration JDBC", JdbcLockRegistry.class, "On HikariCP, with time to live = lease")
                .defaultSettings("Defaults, on HikariCP: a waiter queues in its process, and then polls every 100 ms; "
                        + "the lease is not renewed")
                .capabilities("owners", "reentrancy", "cancel", "try_once")
                .serve(name -> new Kit.LockHandle(registry.obtain(name)));
    }
}
