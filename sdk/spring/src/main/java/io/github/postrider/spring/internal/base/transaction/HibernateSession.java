package io.github.postrider.spring.internal.base.transaction;

import jakarta.persistence.EntityManager;
import jakarta.persistence.PersistenceException;
import jakarta.transaction.Synchronization;
import java.util.ArrayDeque;
import java.util.List;
import java.util.Objects;
import java.util.Queue;
import java.util.stream.Collectors;
import org.hibernate.Session;
import org.hibernate.SessionEventListener;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.TransactionManager;
import org.springframework.transaction.support.ResourceTransactionManager;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.Assert;

/**
 * Holds back the events that entity listeners write, until the end of the next flush. Hibernate forbids a flush in
 * its callbacks, and an INSERT before the entity's row lock could reorder the key.
 */
public final class HibernateSession {
    private final EntityManager entities;
    private final long framesAtBegin;
    private final Queue<Runnable> inserts = new ArrayDeque<>(0);
    private boolean listening;
    private RuntimeException failure;

    private HibernateSession(EntityManager entities, long framesAtBegin) {
        this.entities = entities;
        this.framesAtBegin = framesAtBegin;
    }

    /** Returns null under another provider. A nested transaction may have begun in a callback of the outer session. */
    static HibernateSession of(TransactionManager manager, boolean nested) {
        if (manager instanceof ResourceTransactionManager resources
                && TransactionSynchronizationManager.getResource(resources.getResourceFactory())
                        instanceof EntityManagerHolder holder
                && holder.getEntityManager().getDelegate() instanceof Session) {
            return new HibernateSession(holder.getEntityManager(), nested ? frames() : 0);
        }
        return null;
    }

    /** The session's own isFlushing() misses callbacks such as PrePersist, so this looks at the call stack. */
    boolean isCalling() {
        return frames() > framesAtBegin;
    }

    /** Hibernate calls its post-commit listeners before Spring learns of the commit. */
    boolean hasEnded() {
        return !entities.getTransaction().isActive();
    }

    public void insertAfterFlush(Runnable insert) {
        if (!listening) {
            var session = entities.unwrap(Session.class);
            session.addEventListeners(new FlushListener());
            session.getTransaction().registerSynchronization(new CommitCheck());
            listening = true;
        }
        inserts.add(insert);
    }

    /** In Hibernate 6, a session without entities reports no flush, so whoever has flushed it calls this. */
    void flushed() {
        insertAll();
        if (failure != null) {
            throw failure;
        }
    }

    /** Another Synchronization of Hibernate's can write after the last check. */
    void requireAllInserted() {
        Assert.state(inserts.isEmpty(), "the transaction has committed without an event that was written after "
                + "Hibernate's last flush; write it from the service's method, or a plain @EventListener");
    }

    void rollBack() {
        if (!hasEnded()) {
            entities.getTransaction().rollback();
        }
    }

    /** Detaches all entities, after their changes were rolled back to a savepoint. */
    public void clear() {
        entities.clear();
        forget();
    }

    public boolean hasEntities() {
        return entities.unwrap(Session.class).getStatistics().getEntityCount() > 0;
    }

    /** Returns what a handler can set for the rest of the session. Enabling a filter again makes another object. */
    public Object settings() {
        var session = entities.unwrap(Session.class);
        var filters = session.getSessionFactory().getDefinedFilterNames().stream().map(session::getEnabledFilter)
                .filter(Objects::nonNull).collect(Collectors.toSet());
        return List.of(session.isDefaultReadOnly(), session.getHibernateFlushMode(), session.getCacheMode(), filters);
    }

    /** With open-in-view, the session and its listeners outlive the transaction. */
    void forget() {
        inserts.clear();
        failure = null;
    }

    /** It never throws, because flushEnd also follows a failed flush, whose exception it would replace. */
    private void insertAll() {
        while (failure == null && !inserts.isEmpty()) {
            try {
                inserts.peek().run();
                inserts.remove();
            } catch (RuntimeException e) {
                failure = e;
            }
        }
    }

    private static long frames() {
        return StackWalker.getInstance()
                .walk(frames -> frames.filter(frame -> frame.getClassName().startsWith("org.hibernate.")).count());
    }

    @SuppressWarnings("serial") // A session is not serialized during its transaction.
    private final class FlushListener implements SessionEventListener {
        @Override
        public void flushEnd(int entityCount, int collectionCount) {
            insertAll();
        }
    }

    /** Hibernate calls this after the commit's own flush. */
    private final class CommitCheck implements Synchronization {
        @Override
        public void beforeCompletion() {
            if (failure != null) {
                throw failure;
            }
            if (!inserts.isEmpty()) {
                throw new PersistenceException("an event was written from a Hibernate callback, and no flush followed; "
                        + "call flush() after the change, or write the event from the service's method");
            }
        }

        @Override
        public void afterCompletion(int status) {}
    }
}
