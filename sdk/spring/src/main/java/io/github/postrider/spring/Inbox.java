package io.github.postrider.spring;

import io.github.postrider.spring.Failure.Kind;
import java.sql.SQLException;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Set;
import javax.sql.DataSource;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.dao.DataAccessException;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionException;
import org.springframework.transaction.TransactionStatus;

/** Applies each event once, by committing its id and its handler's changes in one transaction. */
final class Inbox {
    private static final Logger log = LoggerFactory.getLogger(Inbox.class);
    private static final Duration TOO_RECENT_TO_BE_PRUNED = Duration.ofMinutes(30);
    private static final Duration CLOCK_SKEW = Duration.ofMinutes(5);
    private static final String STOPPED = "the consumer has stopped";
    private static final String ABORTED =
            "the handler rolled back or caught a database error; let such errors propagate";

    private final String group;
    private final DataSource dataSource;
    private final PlatformTransactionManager transactions;
    private final Handlers handlers;
    private volatile List<Outbox> undescribed;
    private volatile boolean hasReadHorizon;
    private volatile boolean closed;

    Inbox(String group, DataSource dataSource, PlatformTransactionManager transactions, Handlers handlers,
            List<Outbox> outboxes) {
        this.group = group;
        this.dataSource = dataSource;
        this.transactions = transactions;
        this.handlers = handlers;
        this.undescribed = outboxes;
    }

    /** Makes one attempt in a transaction of its own. It returns false for a duplicate, and throws only a Failure. */
    boolean apply(Delivery delivery) {
        try {
            describeOutboxes();
            return inTransaction(delivery);
        } catch (RuntimeException | Error e) {
            // A handler may have restored its interrupt, which would fail the pool's next connection.
            Thread.interrupted();
            Failure failure = closed ? new Failure(Kind.UNAVAILABLE, STOPPED, e) : Failure.of(e);
            throw hasSurvived(delivery) ? partlyApplied(failure.getCause()) : failure;
        }
    }

    /** MySQL's catalog would start the snapshot of the first handler that writes an event, so it is read before. */
    private void describeOutboxes() {
        if (undescribed.isEmpty()) {
            return;
        }
        TransactionStatus status = begin();
        try {
            Database database = current().database();
            if (database == Database.MYSQL) {
                undescribed.forEach(outbox -> outbox.describe(dataSource, database));
            }
        } catch (DataAccessException e) {
            throw rollBack(status, new Failure(Kind.UNAVAILABLE, "cannot read the outbox's columns", e));
        } catch (RuntimeException | Error e) {
            throw rollBack(status, e);
        }
        undescribed = List.of();
        transactions.rollback(status);
    }

    /** TransactionTemplate is not used, because it can log the handler's exception. */
    private boolean inTransaction(Delivery delivery) {
        TransactionStatus status = begin();
        DatabaseTransaction transaction;
        boolean isNew;
        try {
            transaction = current();
            isNew = claim(transaction, delivery);
            if (isNew && !delivery.isDiscard()) {
                handlers.handle(delivery);
                requireUnmarked(transaction);
                // Within the commit, Spring could log a failed flush's message, or replace it with the rollback's.
                transaction.flushChanges();
                transaction.checkBeforeCommit(() -> {
                    requireUnmarked(transaction);
                    prove(transaction, delivery);
                });
            }
        } catch (Exception | Error e) {
            throw rollBack(status, e);
        }
        try {
            transactions.commit(status);
        } catch (RuntimeException | Error e) {
            if (!transaction.isCommitted()) {
                throw e;
            }
            log.error("{} is applied, but a callback after its commit failed with {}",
                    delivery, e.getClass().getName());
        }
        return isNew;
    }

    /** Keeps the handlers that are still running from committing, because the beans that they use are closing. */
    void close() {
        closed = true;
    }

    /** Inserts the inbox row, and returns false for a duplicate. A discard's row makes the original a duplicate. */
    boolean claim(DatabaseTransaction transaction, Delivery delivery) {
        try {
            InboxTable table = table(transaction);
            Instant row = table.insert(delivery.id);
            if (row == null && hasOwnRow(table, delivery)) {
                throw partlyApplied(null);
            }
            if (row == null || delivery.isDiscard()) {
                return row != null;
            }
            // Reading the horizon after the insert also catches a prune that has just deleted the row.
            if (isBeforeHorizon(table, delivery.originTime())) {
                throw new Failure(Kind.PERMANENT,
                        "the event is older than the inbox's horizon and may have been applied; check, and discard it");
            }
            delivery.inboxRow = row;
            return true;
        } catch (SQLException e) {
            throw new Failure(Kind.UNAVAILABLE, "cannot use the inbox (postrider schema print has its tables)", e);
        }
    }

    /**
     * COMMIT reports success even if the handler has caught an error that ended the transaction. On MySQL, another
     * member may have inserted the row since, so it is not enough that one exists.
     */
    void prove(DatabaseTransaction transaction, Delivery delivery) {
        if (closed) {
            throw new Failure(Kind.UNAVAILABLE, STOPPED);
        }
        transaction.flushChanges();
        try {
            if (!hasOwnRow(table(transaction), delivery)) {
                throw new Failure(Kind.RETRIABLE, ABORTED);
            }
        } catch (SQLException e) {
            throw "25P02".equals(e.getSQLState())
                    ? new Failure(Kind.RETRIABLE, ABORTED, e)
                    : new Failure(Kind.UNAVAILABLE, "cannot read the inbox", e);
        }
        // A COMMIT without an answer may succeed, and the next attempt must then take the row for a duplicate.
        delivery.inboxRow = null;
    }

    /**
     * Spring marks the transaction when someone has caught the exception of a transactional method. If that happens in
     * a callback before the commit, the JDBC manager commits all the same.
     */
    static void requireUnmarked(DatabaseTransaction transaction) {
        if (transaction.isRollbackOnly()) {
            throw new Failure(Kind.RETRIABLE, ABORTED);
        }
    }

    /** Looks for the row after a rollback. If the database does not answer, the next attempt looks again. */
    private boolean hasSurvived(Delivery delivery) {
        if (delivery.inboxRow == null || closed) {
            return false;
        }
        try {
            TransactionStatus status = begin();
            try {
                return hasOwnRow(table(current()), delivery);
            } finally {
                transactions.rollback(status);
            }
        } catch (SQLException | RuntimeException e) {
            return false;
        }
    }

    private static boolean hasOwnRow(InboxTable table, Delivery delivery) throws SQLException {
        return delivery.inboxRow != null && delivery.inboxRow.equals(table.find(delivery.id));
    }

    private static Failure partlyApplied(Throwable cause) {
        return new Failure(Kind.PERMANENT, "the event is partly applied, because its handler committed, as TRUNCATE "
                + "and other DDL do on MySQL, and then failed; repair its data, and delete its row in inbox_events "
                + "before you replay it", cause);
    }

    private boolean isBeforeHorizon(InboxTable table, Instant origin) throws SQLException {
        // The first event reads the horizon whatever its age, so that a missing grant shows early.
        if (hasReadHorizon && origin.isAfter(Instant.now().minus(TOO_RECENT_TO_BE_PRUNED))) {
            return false;
        }
        Instant horizon = table.horizon();
        hasReadHorizon = true;
        return horizon != null && horizon.isAfter(origin.minus(CLOCK_SKEW));
    }

    private InboxTable table(DatabaseTransaction transaction) {
        return new InboxTable(transaction.connection(), transaction.database(), group);
    }

    private TransactionStatus begin() {
        try {
            return transactions.getTransaction(TransactionDefinition.withDefaults());
        } catch (RuntimeException e) {
            throw new Failure(Kind.UNAVAILABLE, "cannot begin a transaction", e);
        }
    }

    /** No event is at fault if this fails, so none becomes a dead letter. */
    private DatabaseTransaction current() {
        try {
            return DatabaseTransaction.require(dataSource);
        } catch (TransactionException | IllegalStateException e) {
            throw new Failure(Kind.UNAVAILABLE, "cannot use the inbox: " + e.getMessage());
        } catch (RuntimeException e) {
            throw new Failure(Kind.UNAVAILABLE, "cannot begin a transaction", e);
        }
    }

    private Failure rollBack(TransactionStatus status, Throwable cause) {
        try {
            transactions.rollback(status);
        } catch (RuntimeException e) {
            // HikariCP also closes a connection after "feature not supported", which no wait would cure.
            if (!Failure.hasSqlError(cause, "0A000", Set.of())) {
                return new Failure(Kind.UNAVAILABLE, "the database connection was lost", cause);
            }
        }
        return Failure.of(cause);
    }
}
