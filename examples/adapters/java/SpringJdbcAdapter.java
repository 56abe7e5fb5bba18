import java.net.URI;
import javax.sql.DataSource;
import org.springframework.integration.jdbc.lock.DefaultLockRepository;
import org.springframework.integration.jdbc.lock.JdbcLockRegistry;
import org.springframework.jdbc.support.JdbcTransactionManager;

/** Spring Integration's JdbcLockRegistry. Run it with {@code --backend postgres} or {@code mysql}. */
public final class SpringJdbcAdapter {
    static DefaultLockRepository connect(URI server) {
        DataSource database = SpringJdbc.connect(server);
        DefaultLockRepository repository = new DefaultLockRepository(database);
        repository.setTransactionManager(new JdbcTransactionManager(database));
        repository.afterPropertiesSet();
        repository.afterSingletonsInstantiated();
        return repository;
    }

    public static void main(String[] args) throws Exception {
        Kit kit = new Kit();
        JdbcLockRegistry registry = new JdbcLockRegistry(connect(URI.create(kit.servers.get(0))), kit.lease);
        kit.library("Spring Integration JDBC", JdbcLockRegistry.class, "On HikariCP, with time to live = lease")
                .capabilities("owners", "reentrancy", "cancel", "try_once")
                .serve(name -> new Kit.LockHandle(registry.obtain(name)));
    }
}
