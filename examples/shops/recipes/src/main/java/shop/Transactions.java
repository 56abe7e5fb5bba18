package shop;

import java.util.concurrent.atomic.AtomicBoolean;
import org.springframework.dao.OptimisticLockingFailureException;
import org.springframework.stereotype.Component;
import org.springframework.transaction.support.TransactionTemplate;

/** Spring's transactions, with a failed commit distinguished from the failures that certainly wrote nothing. */
@Component
class Transactions {
    static final class CommitFailedException extends RuntimeException {
        private static final long serialVersionUID = 1;

        CommitFailedException(Throwable cause) {
            super(cause);
        }
    }

    private final TransactionTemplate template;

    Transactions(TransactionTemplate template) {
        this.template = template;
    }

    /** Every mapper and JdbcTemplate of the same DataSource joins this transaction. */
    void commit(Runnable writes) {
        AtomicBoolean isCommitting = new AtomicBoolean();
        try {
            template.execute(status -> {
                writes.run();
                isCommitting.set(true);
                return null;
            });
        } catch (RuntimeException error) {
            throw isCommitting.get() ? new CommitFailedException(error) : error;
        }
    }

    static void expectRows(int expected, int matched) {
        if (matched != expected) {
            throw new OptimisticLockingFailureException("A row has changed since it was read");
        }
    }
}
