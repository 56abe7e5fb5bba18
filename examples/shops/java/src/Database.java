import com.zaxxer.hikari.HikariConfig;
import com.zaxxer.hikari.HikariDataSource;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.TimeUnit;

/** A pool of connections with autocommit off, at the server's default isolation level. */
final class Database {
    private static final int ER_LOCK_DEADLOCK = 1213;
    /** MariaDB's write conflict under {@code innodb_snapshot_isolation}. */
    private static final int ER_CHECKREAD = 1020;
    private static final long RETRY_S = 10;
    private static final long POOL_WAIT_MS = 5000;

    interface Work<T> {
        T run() throws SQLException;
    }

    interface RowReader<T> {
        T read(ResultSet row) throws SQLException;
    }

    private final HikariDataSource pool;

    Database(String jdbcUrl, int poolSize, boolean allowMultiQueries) {
        HikariConfig config = new HikariConfig();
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
                int code = failure.getErrorCode();
                boolean conflict = code == ER_LOCK_DEADLOCK || code == ER_CHECKREAD;
                if (!conflict || System.nanoTime() - start > TimeUnit.SECONDS.toNanos(RETRY_S)) {
                    throw failure;
                }
            }
        }
    }

    /** Each method is one round trip. Closing a transaction rolls it back unless it has committed. */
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
