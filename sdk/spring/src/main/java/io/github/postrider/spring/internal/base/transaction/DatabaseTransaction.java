package io.github.postrider.spring.internal.base.transaction;

import io.github.postrider.spring.OutboxEvent;
import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.Libraries;
import io.github.postrider.spring.internal.base.Loggers;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.Optional;
import java.util.UUID;
import java.util.function.Function;
import java.util.function.Supplier;
import javax.sql.DataSource;
import org.springframework.core.PriorityOrdered;
import org.springframework.jdbc.CannotGetJdbcConnectionException;
import org.springframework.jdbc.datasource.ConnectionHolder;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionManager;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;

/**
 * A transaction on one DataSource, which is followed from its beginning to its end.
 *
 * <p>Spring cannot say whether a statement would still be committed. It reports an active transaction during the
 * callbacks after COMMIT, and also for a transaction of Kafka or of another database.
 */
public final class DatabaseTransaction implements TransactionSynchronization, PriorityOrdered {
    /** Derives the ids of a handler's events. It is null outside a handler, and if they are random. */
    public Function<OutboxEvent, UUID> followUps;
    private final TransactionManager manager;
    private final ConnectionHolder holder;
    private final TransactionStatus status;
    private final boolean hasOrm;
    private final HibernateSession session;
    private Database database;
    private Runnable lastCheck;
    private IllegalStateException failure;
    private boolean involved;
    private boolean suspended;
    private boolean committing;
    private boolean committed;
    private boolean completed;

    private DatabaseTransaction(TransactionManager manager, ConnectionHolder holder, TransactionStatus status) {
        this.manager = manager;
        this.holder = holder;
        this.status = status;
        hasOrm = !(manager instanceof DataSourceTransactionManager);
        session = hasOrm && Libraries.HIBERNATE ? HibernateSession.of(manager, !onThisThread().isEmpty()) : null;
    }

    static void begun(TransactionManager manager, DataSource dataSource, TransactionStatus status) {
        ConnectionHolder holder = holderOf(dataSource);
        if (holder != null && !TransactionSynchronizationManager.hasResource(holder)
                && TransactionSynchronizationManager.isSynchronizationActive()) {
            var transaction = new DatabaseTransaction(manager, holder, status);
            // Spring suspends and resumes the holder, so as a key it always leads to the right transaction.
            TransactionSynchronizationManager.bindResource(holder, transaction);
            TransactionSynchronizationManager.registerSynchronization(transaction);
        }
    }

    public static Optional<DatabaseTransaction> find(DataSource dataSource) {
        return Optional.ofNullable(holderOf(dataSource))
                .map(holder -> (DatabaseTransaction) TransactionSynchronizationManager.getResource(holder));
    }

    /** Returns the thread's current transaction, if it is too late for it to call a new BEFORE_COMMIT listener. */
    public static Optional<DatabaseTransaction> committing() {
        return onThisThread().stream().filter(it -> it.committing && !it.suspended && !it.completed).findFirst();
    }

    /** Returns the transaction with which a statement on this DataSource would commit, and throws if there is none. */
    public static DatabaseTransaction require(DataSource dataSource) {
        DatabaseTransaction found = find(dataSource).orElse(null);
        String refusal = found != null ? found.refusal() : refusalWithout(dataSource);
        if (refusal != null) {
            onThisThread().forEach(transaction -> transaction.involved = true);
            throw new IllegalTransactionStateException(refusal);
        }
        found.involved = true;
        return found;
    }

    private String refusal() {
        if (committed || (session != null && session.hasEnded())) {
            return ended();
        }
        if (status.isReadOnly()) {
            return "the transaction is read-only; remove readOnly = true from the @Transactional that began it";
        }
        try {
            database = database != null ? database : Database.of(connection());
            return connection().getAutoCommit()
                    ? "the transaction's connection is in auto-commit mode; "
                            + "with hibernate.connection.provider_disables_autocommit, turn that off in the pool"
                    : null;
        } catch (SQLException e) {
            throw new CannotGetJdbcConnectionException("the transaction's connection is unusable", e);
        }
    }

    private static String refusalWithout(DataSource dataSource) {
        if (holderOf(dataSource) != null && TransactionSynchronizationManager.isActualTransactionActive()) {
            return ended() + ". If it has not, its manager is not a bean or not the DataSource's; declare one that is";
        }
        return "no transaction is active on the outbox's DataSource; use @Transactional, with that DataSource's "
                + "transaction manager. An event listener must be synchronous, and run no later than BEFORE_COMMIT";
    }

    private static String ended() {
        return "the transaction has already ended, so the event could be lost; write it before the commit, "
                + "for example in a plain @EventListener";
    }

    public Connection connection() {
        return holder.getConnection();
    }

    public Database database() {
        return database;
    }

    public boolean isCommitted() {
        return committed;
    }

    public boolean isRollbackOnly() {
        return status.isRollbackOnly();
    }

    /** Returns Hibernate's session, or null if the transaction has none. */
    public HibernateSession session() {
        return session;
    }

    /** Sends the changes that an ORM has held back, and with them the events that waited for those. */
    public void flushChanges() {
        if (Libraries.MYBATIS) {
            MyBatisBatches.flush();
        }
        if (hasOrm) {
            // Unlike the EntityManager, this throws the same Spring exceptions as a commit would.
            status.flush();
        }
        if (session != null) {
            session.flushed();
        }
    }

    /** Returns false, and sends nothing, in a callback of Hibernate's, which forbids a flush. */
    public boolean flushOutsideCallbacks() {
        boolean allowed = session == null || !session.isCalling();
        if (allowed) {
            flushChanges();
        }
        return allowed;
    }

    /** Returns an exception to throw, which fails the commit even if someone catches it. */
    public IllegalStateException fail(String message) {
        failure = new IllegalStateException(message);
        return failure;
    }

    /** Runs the callbacks that precede the commit, for one event of a batch. */
    public void asIfCommitting(Runnable callbacks) {
        committing = true;
        callbacks.run();
        committing = false;
    }

    /** Sets what runs after all of the service's callbacks. If it throws, the transaction rolls back. */
    public void checkBeforeCommit(Runnable check) {
        lastCheck = check;
    }

    void aboutToCommit(TransactionExecution execution) {
        if (failure != null && execution == status) {
            throw failure;
        }
        if (lastCheck != null && execution == status) {
            lastCheck.run();
        }
    }

    /** Follows the last callback of a commit. */
    void release(TransactionExecution execution) {
        if (execution == status) {
            TransactionSynchronizationManager.unbindResourceIfPossible(holder);
        }
    }

    /** Runs the work in a new transaction of the same manager. */
    public <T> T apart(Supplier<T> work) {
        var template = new TransactionTemplate((PlatformTransactionManager) manager);
        template.setPropagationBehavior(TransactionDefinition.PROPAGATION_REQUIRES_NEW);
        return template.execute(inner -> work.get());
    }

    @Override
    public void suspend() {
        suspended = true;
    }

    @Override
    public void resume() {
        suspended = false;
    }

    /** Spring calls this before the rollback, which must also undo what MyBatis still holds back. */
    @Override
    public void savepointRollback(Object savepoint) {
        try {
            if (Libraries.MYBATIS) {
                MyBatisBatches.flush();
            }
        } catch (RuntimeException e) {
            Loggers.named("DatabaseTransaction").debug("the undone statements failed: {}", e.getClass().getName());
        }
    }

    @Override
    public void beforeCommit(boolean readOnly) {
        committing = true;
    }

    @Override
    public void afterCommit() {
        committed = true;
        if (session != null) {
            session.requireAllInserted();
        }
    }

    @Override
    public void afterCompletion(int outcome) {
        completed = true;
        if (!committed) { // The listeners that follow a commit run after this, and must still find it.
            TransactionSynchronizationManager.unbindResourceIfPossible(holder);
        }
        if (session != null) {
            session.forget();
        }
        if (outcome == STATUS_UNKNOWN && involved) {
            rollBack();
        }
    }

    /**
     * If a callback throws a TransactionException before COMMIT, Spring does not roll back. The JDBC manager would then
     * commit the changes without their event by restoring auto-commit, and JPA's would leave their locks held.
     */
    private void rollBack() {
        try {
            if (session != null) {
                session.rollBack();
            } else {
                connection().rollback();
            }
        } catch (SQLException | RuntimeException e) {
            Loggers.named("DatabaseTransaction").debug("cannot roll back: {}", e.getClass().getName());
        }
    }

    /** This must learn of the commit before any callback that might write. */
    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE;
    }

    private static ConnectionHolder holderOf(DataSource dataSource) {
        Object bound = TransactionSynchronizationManager.getResource(TransactionManagers.keyOf(dataSource));
        return bound instanceof ConnectionHolder holder ? holder : null;
    }

    private static List<DatabaseTransaction> onThisThread() {
        return TransactionSynchronizationManager.getResourceMap().values().stream()
                .filter(DatabaseTransaction.class::isInstance).map(DatabaseTransaction.class::cast).toList();
    }
}
