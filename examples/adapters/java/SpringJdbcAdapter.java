import com.zaxxer.hikari.HikariDataSource;
import java.net.URI;
import org.springframework.core.io.ClassPathResource;
import org.springframework.integration.jdbc.lock.DefaultLockRepository;
import org.springframework.integration.jdbc.lock.JdbcLockRegistry;
import org.springframework.jdbc.datasource.init.ResourceDatabasePopulator;
import org.springframework.jdbc.support.JdbcTransactionManager;

/** Spring Integration's JdbcLockRegistry. Run it with {@code --backend postgres}. */
public final class SpringJdbcAdapter {
    private static final String SCHEMA = "org/springframework/integration/jdbc/schema-postgresql.sql";

    public static void main(String[] args) throws Exception {
        Kit kit = new Kit();
        URI server = URI.create(kit.servers.get(0));
        HikariDataSource database = new HikariDataSource();
        database.setJdbcUrl("jdbc:postgresql://%s:%d%s?%s"
                .formatted(server.getHost(), server.getPort(), server.getPath(), server.getQuery()));
        database.setUsername(server.getUserInfo());
        // Fifteen adapters with the default pool of ten would exceed PostgreSQL's connection limit.
        database.setMaximumPoolSize(4);

        ResourceDatabasePopulator schema = new ResourceDatabasePopulator(new ClassPathResource(SCHEMA));
        // Another adapter may have created the tables.
        schema.setContinueOnError(true);
        schema.execute(database);

        DefaultLockRepository repository = new DefaultLockRepository(database);
        repository.setTransactionManager(new JdbcTransactionManager(database));
        repository.afterPropertiesSet();
        repository.afterSingletonsInstantiated();
        JdbcLockRegistry registry = new JdbcLockRegistry(repository, kit.lease);
        kit.library("Spring Integration JDBC", JdbcLockRegistry.class, "On HikariCP, with time to live = lease")
                .capabilities("owners", "reentrancy", "cancel", "try_once")
                .serve(name -> new Kit.LockHandle(registry.obtain(name)));
    }
}
