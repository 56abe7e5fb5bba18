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
        String product = server.getScheme().equals("postgres") ? "postgresql" : "mysql";
        database.setJdbcUrl("jdbc:%s://%s%s".formatted(product, server.getHost(), server.getPath()));
        database.setUsername(server.getUserInfo());
        // Fifteen adapters with the default pool of ten would exceed PostgreSQL's connection limit.
        database.setMaximumPoolSize(4);

        ResourceDatabasePopulator schema = new ResourceDatabasePopulator(new ClassPathResource(SCHEMA.formatted(product)));
        // Another adapter may have created the tables.
        schema.setContinueOnError(true);
        schema.execute(database);
        return database;
    }
}
