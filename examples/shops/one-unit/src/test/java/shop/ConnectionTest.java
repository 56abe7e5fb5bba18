package shop;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assumptions.assumeFalse;
import static org.junit.jupiter.api.Assumptions.assumeTrue;
import static shop.TestShop.*;

import batcher.Batcher;
import batcher.Transactions.Failure;
import com.alibaba.druid.pool.DruidDataSource;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Paths;
import java.sql.SQLException;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.springframework.dao.DataAccessException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.core.namedparam.NamedParameterJdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;
import org.springframework.transaction.support.TransactionTemplate;

/** What a buyer receives after the database has ended a connection. */
class ConnectionTest {
    private static final String WITH_DRUID = "--spring.autoconfigure.exclude=";

    /** A restart ends PostgreSQL's sessions with the same error, 57P01. */
    @Test
    void aSessionThatEndedBeforeTheReadGives503() {
        long product = product(1);
        SingleConnectionDataSource connection = new SingleConnectionDataSource(URL, true);
        long session = sessionId(new JdbcTemplate(connection));
        JDBC.execute(IS_MYSQL ? "KILL " + session : "SELECT pg_terminate_backend(" + session + ")");
        eventually(() -> !isConnected(session));

        NamedParameterJdbcTemplate jdbc = new NamedParameterJdbcTemplate(connection);
        TransactionTemplate template = new TransactionTemplate(new DataSourceTransactionManager(connection));
        PurchaseHandler handler = IS_MYSQL ? new PurchaseHandler(jdbc, template) : new PostgresPurchaseHandler(jdbc, template);
        assertEquals(503, Batcher.callDirectly(handler, product, new Purchase(newId(), newId())).status);
        assertBooks(product, 1, 0);
    }

    @Test
    void postgresIdleTimeoutsMeanUnavailable() {
        assumeFalse(IS_MYSQL, "These timeouts are PostgreSQL's");
        for (String setting : new String[] {"SET idle_session_timeout = 50", "BEGIN; SET idle_in_transaction_session_timeout = 50"}) {
            JdbcTemplate jdbc = new JdbcTemplate(new SingleConnectionDataSource(URL, true));
            long session = sessionId(jdbc);
            jdbc.execute(setting);
            eventually(() -> !isConnected(session));
            assertEquals(Failure.UNAVAILABLE, Failure.of(assertThrows(DataAccessException.class, () -> sessionId(jdbc))), setting);
        }
    }

    @Test
    void everyErrorOfARestartingPostgresMeansUnavailable() {
        for (String state : new String[] {"57P01", "57P02", "57P03"}) {
            assertEquals(Failure.UNAVAILABLE, Failure.of(new SQLException("FATAL", state)), state);
        }
    }

    @Test
    void druidSellsAfterTheIdleTimeoutOnlyWithThePrintedSettings() throws IOException {
        assumeTrue(IS_MYSQL, "PostgreSQL's timeout does not close idle connections");
        String page = new String(Files.readAllBytes(Paths.get("../../../examples/guides/timeouts.md")), UTF_8);
        String[] settings = page.split("```properties\n")[1].split("```")[0].split("\n");
        String[] arguments = Stream.concat(Stream.of(WITH_DRUID), Stream.of(settings).map(line -> "--" + line))
                .toArray(String[]::new);

        long product = product(2);
        try (TestShop byDefault = new TestShop(new UserInterceptor(), WITH_DRUID);
                TestShop printed = new TestShop(new UserInterceptor(), arguments)) {
            long first = sessionId(new JdbcTemplate(byDefault.context.getBean(DruidDataSource.class)));
            long second = sessionId(new JdbcTemplate(printed.context.getBean(DruidDataSource.class)));
            eventually(() -> !isConnected(first));
            assertEquals(503, byDefault.post("/orders", product, newId()).join());
            eventually(() -> !isConnected(second));
            assertEquals(200, printed.post("/orders", product, newId()).join());
        }
        assertBooks(product, 1, 1);
    }

    private static long sessionId(JdbcTemplate jdbc) {
        return jdbc.queryForObject(IS_MYSQL ? "SELECT CONNECTION_ID()" : "SELECT pg_backend_pid()", Long.class);
    }

    private static boolean isConnected(long session) {
        String sessions = IS_MYSQL ? "information_schema.processlist WHERE id" : "pg_stat_activity WHERE pid";
        return JDBC.queryForObject("SELECT COUNT(*) FROM " + sessions + " = " + session, Long.class) == 1;
    }
}
