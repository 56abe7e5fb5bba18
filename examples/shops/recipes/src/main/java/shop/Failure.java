package shop;

import java.sql.SQLException;
import org.springframework.dao.OptimisticLockingFailureException;
import org.springframework.jdbc.CannotGetJdbcConnectionException;
import org.springframework.transaction.TransactionException;

/** What a failed attempt means. Spring's own translation differs between its versions, so this reads the codes. */
enum Failure {
    RACE, DUPLICATE, UNAVAILABLE, UNKNOWN, UNEXPECTED;

    static Failure of(Throwable error) {
        for (Throwable cause = error; cause != null; cause = cause.getCause()) {
            if (cause instanceof Transactions.CommitFailedException) {
                return UNKNOWN;
            } else if (cause instanceof OptimisticLockingFailureException) {
                return RACE;
            } else if (cause instanceof TransactionException || cause instanceof CannotGetJdbcConnectionException) {
                return UNAVAILABLE;
            } else if (cause instanceof SQLException) {
                SQLException sql = (SQLException) cause;
                return of(sql.getErrorCode(), String.valueOf(sql.getSQLState()));
            }
        }
        return UNEXPECTED;
    }

    private static Failure of(int mysqlCode, String sqlState) {
        // This comes first, because Connector/J gives error 1205 the state of a deadlock.
        if (mysqlCode == 1205 || sqlState.equals("55P03") || sqlState.startsWith("08")) {
            return UNAVAILABLE;
        } else if (mysqlCode == 1020 || sqlState.equals("40001") || sqlState.equals("40P01")) {
            return RACE;
        }
        return mysqlCode == 1062 || sqlState.equals("23505") ? DUPLICATE : UNEXPECTED;
    }
}
