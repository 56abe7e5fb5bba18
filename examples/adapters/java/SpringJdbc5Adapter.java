import java.net.URI;
import java.time.Duration;
import javax.sql.DataSource;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.dao.CannotAcquireLockException;
import org.springframework.integration.jdbc.lock.DefaultLockRepository;
import org.springframework.integration.jdbc.lock.JdbcLockRegistry;
import org.springframework.integration.jdbc.lock.LockRepository;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.TransactionManager;
import org.springframework.transaction.annotation.AnnotationTransactionAttributeSource;
import org.springframework.transaction.interceptor.TransactionInterceptor;

/** The JdbcLockRegistry of Spring Integration 5.4. Run it with {@code --backend postgres} or {@code mysql}. */
public final class SpringJdbc5Adapter {
    private static final class RenewableLock extends Kit.LockHandle {
        private final JdbcLockRegistry registry;
        private final String name;

        RenewableLock(JdbcLockRegistry registry, String name) {
            super(registry.obtain(name));
            this.registry = registry;
            this.name = name;
        }

        @Override
        public boolean acquire(Duration wait) throws InterruptedException {
            try {
                return super.acquire(wait);
            } catch (CannotAcquireLockException error) {
                // The registry wraps an interrupt that arrives between two tries.
                if (error.getCause() instanceof InterruptedException cancelled) {
                    throw cancelled;
                }
                throw error;
            }
        }

        @Override
        public boolean extend() {
            try {
                registry.renewLock(name);
                return true;
            } catch (IllegalStateException lost) {
                return false;
            }
        }
    }

    /** Applies the repository's {@code @Transactional} annotations, as an application context would. */
    static JdbcLockRegistry createRegistry(DataSource database, int timeToLiveMs) {
        DefaultLockRepository repository = new DefaultLockRepository(database);
        repository.setTimeToLive(timeToLiveMs);
        repository.afterPropertiesSet();

        TransactionManager transactions = new JdbcTransactionManager(database);
        ProxyFactory proxy = new ProxyFactory(repository);
        proxy.addAdvice(new TransactionInterceptor(transactions, new AnnotationTransactionAttributeSource()));
        return new JdbcLockRegistry((LockRepository) proxy.getProxy());
    }

    public static void main(String[] args) throws Exception {
        Kit kit = new Kit();
        DataSource database = SpringJdbc.connect(URI.create(kit.servers.get(0)));
        JdbcLockRegistry registry = createRegistry(database, (int) kit.lease.toMillis());
        kit.library("Spring Integration JDBC", JdbcLockRegistry.class, "On HikariCP, with time to live = lease")
                .capabilities("owners", "reentrancy", "extend", "cancel", "try_once")
                .serve(name -> new RenewableLock(registry, name));
    }
}
