import com.zaxxer.hikari.HikariDataSource;
import java.net.URI;
import javax.sql.DataSource;
import org.springframework.core.io.ClassPathResource;
import org.springframework.jdbc.datasource.init.ResourceDatabasePopulator;

/** Connects to a database through HikariCP, and creates Spring Integration's tables. */
final class SpringJdbc {
    private static final String SCHEMA = "org/springframework/integration/jdbc/schema-%s.sql";

    static DataSource connect(URI server) {
        HikariDataSource database = new HikariDataSource();
        // Fifteen adapters with the default pool of ten would exceed PostgreSQL's connection limit.
        database.setMaximumPoolSize(4);
        return open(database, server);
    }

    static DataSource connectWithDefaultPool(URI server) {
        return open(new HikariDataSource(), server);
    }

    private static DataSource open(HikariDataSource database, URI server) {
        String product = server.getScheme().equals("postgres") ? "postgresql" : "mysql";
        String port = server.getPort() < 0 ? "" : ":" + server.getPort();
        database.setJdbcUrl("jdbc:%s://%s%s%s".formatted(product, server.getHost(), port, server.getPath()));
        database.setUsername(server.getUserInfo());

        ResourceDatabasePopulator schema = new ResourceDatabasePopulator(new ClassPathResource(SCHEMA.formatted(product)));
        // Another adapter may have created the tables.
        schema.setContinueOnError(true);
        schema.execute(database);
        return database;
    }
}
