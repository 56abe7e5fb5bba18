import com.zaxxer.hikari.HikariDataSource;
import java.net.URI;
import org.springframework.core.io.ClassPathResource;
import org.springframework.integration.jdbc.lock.DefaultLockRepository;
import org.springframework.integration.jdbc.lock.JdbcLockRegistry;
import org.springframework.jdbc.datasource.init.ResourceDatabasePopulator;
import org.springframework.jdbc.support.JdbcTransactionManager;

/** Spring Integration's JdbcLockRegistry. Run it with {@code --backend postgres} or {@code mysql}. */
public final class SpringJdbcAdapter {
    private static final String SCHEMA = "org/springframework/integration/jdbc/schema-%s.sql";

    static DefaultLockRepository connect(URI server) {
        HikariDataSource database = new HikariDataSource();
        String product = server.getScheme().equals("postgres") ? "postgresql" : "mysql";
        database.setJdbcUrl("jdbc:%s://%s%s".formatted(product, server.getHost(), server.getPath()));
        database.setUsername(server.getUserInfo());
        // Fifteen adapters with the default pool of ten would exceed PostgreSQL's connection limit.
        database.setMaximumPoolSize(4);

        ResourceDatabasePopulator schema = new ResourceDatabasePopulator(new ClassPathResource(SCHEMA.formatted(product)));
        // Another adapter may have created the tables.
        schema.setContinueOnError(true);
        schema.execute(database);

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
