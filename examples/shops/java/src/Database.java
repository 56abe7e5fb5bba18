import com.zaxxer.hikari.HikariConfig;
import com.zaxxer.hikari.HikariDataSource;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.SQLTransientConnectionException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.TimeUnit;

/** A pool of connections with autocommit off, at the server's default isolation level. */
final class Database {
    private static final int ER_LOCK_WAIT_TIMEOUT = 1205;
    private static final int ER_LOCK_DEADLOCK = 1213;
    /** MariaDB's write conflict under {@code innodb_snapshot_isolation}. */
    private static final int ER_CHECKREAD = 1020;
    private static final long RETRY_S = 10;
    private static final long POOL_WAIT_MS = 5000;
    /**
     * The server ends the sessions of a frozen process after 12 s, and frees its rows. The lock wait must be shorter,
     * or each of that process's waiting connections would get the row in turn, and keep it for another 12 s.
     */
    private static final String TIMEOUTS = "SET SESSION innodb_lock_wait_timeout = 3, wait_timeout = 12";
    /** Keeps {@code wait_timeout} from closing the idle connections of a healthy process before a sale opens. */
    private static final long KEEPALIVE_MS = 4000;

    interface Work<T> {
        T run() throws SQLException;
    }

    interface RowReader<T> {
        T read(ResultSet row) throws SQLException;
    }

    private final HikariDataSource pool;

    Database(String jdbcUrl, int poolSize, boolean allowMultiQueries) {
        HikariConfig config = new HikariConfig() {
            /** HikariCP's validation would switch off a keepalive below 30 s. */
            @Override
            public void validate() {
                super.validate();
                setKeepaliveTime(KEEPALIVE_MS);
            }
        };
        config.setConnectionInitSql(TIMEOUTS);
        config.setJdbcUrl(jdbcUrl);
        config.setMaximumPoolSize(poolSize);
        config.setConnectionTimeout(POOL_WAIT_MS);
        config.setAutoCommit(false);
        // Without this, Connector/J queries the session's read-only flag before each write.
        config.addDataSourceProperty("useLocalSessionState", "true");
        // Without this, a lost reply blocks a thread and its connection indefinitely.
        config.addDataSourceProperty("socketTimeout", "20000");
        config.addDataSourceProperty("allowMultiQueries", String.valueOf(allowMultiQueries));
        pool = new HikariDataSource(config);
    }

    int poolSize() {
        return pool.getMaximumPoolSize();
    }

    Transaction begin() throws SQLException {
        return new Transaction(pool.getConnection());
    }

    /** Repeats work that the server rolled back. Other failures propagate, because the work may have committed. */
    static <T> T retryConflicts(Work<T> work) throws SQLException {
        long start = System.nanoTime();
        while (true) {
            try {
                return work.run();
            } catch (SQLException failure) {
                if (!isConflict(failure) || System.nanoTime() - start > TimeUnit.SECONDS.toNanos(RETRY_S)) {
                    throw failure;
                }
            }
        }
    }

    /** Returns whether a transaction certainly had no effect, and may succeed later. */
    static boolean isBusy(SQLException failure) {
        return failure instanceof SQLTransientConnectionException
                || failure.getErrorCode() == ER_LOCK_WAIT_TIMEOUT
                || isConflict(failure);
    }

    /** Returns whether the server rolled a transaction back because of another one. */
    static boolean isConflict(SQLException failure) {
        return failure.getErrorCode() == ER_LOCK_DEADLOCK || failure.getErrorCode() == ER_CHECKREAD;
    }

    /**
     * Each method is one round trip. Closing a transaction rolls it back unless it has committed. That matters
     * after error 1205, for which the server undoes only the statement that waited, and keeps an inserted order.
     */
    final class Transaction implements AutoCloseable {
        private final Connection connection;
        private boolean committed;

        private Transaction(Connection connection) {
            this.connection = connection;
        }

        /** Returns the number of rows that the statement matched. */
        int update(String sql, Object... values) throws SQLException {
            try (PreparedStatement statement = connection.prepareStatement(sql)) {
                return bind(statement, values).executeUpdate();
            }
        }

        /** Returns all of the query's rows. */
        <T> List<T> list(RowReader<T> reader, String sql, Object... values) throws SQLException {
            try (PreparedStatement statement = connection.prepareStatement(sql);
                    ResultSet rows = bind(statement, values).executeQuery()) {
                List<T> read = new ArrayList<>();
                while (rows.next()) {
                    read.add(reader.read(rows));
                }
                return read;
            }
        }

        /** Returns the query's first row. */
        <T> Optional<T> query(RowReader<T> reader, String sql, Object... values) throws SQLException {
            return list(reader, sql, values).stream().findFirst();
        }

        /** Returns the first column of the query's first row. */
        Optional<Long> number(String sql, Object... values) throws SQLException {
            return query(row -> row.getLong(1), sql, values);
        }

        /** If this throws, the transaction may still have committed. */
        void commit() throws SQLException {
            connection.commit();
            committed = true;
        }

        /** Sends the statements and COMMIT together, and returns the number of rows that the first one matched. */
        int updateAndCommit(String statements, Object... values) throws SQLException {
            // HikariCP would not notice this COMMIT, and would send a needless ROLLBACK.
            Connection driver = connection.unwrap(Connection.class);
            try (PreparedStatement statement = driver.prepareStatement(statements + "; COMMIT")) {
                bind(statement, values).execute();
                committed = true;
                return statement.getUpdateCount();
            }
        }

        @Override
        public void close() throws SQLException {
            try {
                if (!committed) {
                    connection.rollback();
                }
            } catch (SQLException failure) {
                // Disconnecting rolls back too, and keeps the next borrower from committing these writes.
                pool.evictConnection(connection);
            } finally {
                connection.close();
            }
        }
    }

    private static PreparedStatement bind(PreparedStatement statement, Object... values) throws SQLException {
        for (int i = 0; i < values.length; i++) {
            statement.setObject(i + 1, values[i]);
        }
        return statement;
    }
}
