package io.github.postrider.spring.internal.inbox;

import io.github.postrider.spring.internal.backlog.Delivery;
import io.github.postrider.spring.internal.base.Libraries;
import io.github.postrider.spring.internal.base.Loggers;
import io.github.postrider.spring.internal.base.transaction.DatabaseTransaction;
import io.github.postrider.spring.internal.base.transaction.HibernateSession;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Consumer;
import org.slf4j.Logger;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionSynchronizationUtils;

/**
 * Ends each event of a batch as its own commit would, so that the next one finds none of its entities, resources or
 * callbacks. The callbacks that follow a commit wait for the real one.
 */
final class BatchCallbacks implements TransactionSynchronization {
    private static final Logger log = Loggers.named("Inbox");

    private record Waiting(Delivery delivery, List<TransactionSynchronization> callbacks,
            Map<Object, Object> resources) {}

    private final DatabaseTransaction transaction;
    private final List<TransactionSynchronization> shared;
    private final Set<Object> sharedResources;
    private final Object settings;
    private final List<Waiting> waiting = new ArrayList<>();

    BatchCallbacks(DatabaseTransaction transaction) {
        this.transaction = transaction;
        TransactionSynchronizationManager.registerSynchronization(this);
        shared = TransactionSynchronizationManager.getSynchronizations();
        sharedResources = Set.copyOf(TransactionSynchronizationManager.getResourceMap().keySet());
        settings = transaction.session() == null ? null : transaction.session().settings();
    }

    /** Returns why the event needs a transaction of its own after all, or null. */
    String whyAlone() {
        HibernateSession session = transaction.session();
        if (session == null) {
            return null;
        }
        if (!session.settings().equals(settings)) {
            return "changes the settings of Hibernate's session";
        }
        // After the commit, a callback could no longer load anything through an entity. MyBatis's never does.
        boolean hasCallbacks = own().stream().anyMatch(it -> !it.getClass().getName().startsWith("org.mybatis."));
        return hasCallbacks && session.hasEntities() ? "has both entities and transaction callbacks" : null;
    }

    void endEvent(Delivery delivery) {
        Attempt.requireUnmarked(transaction);
        transaction.flushChanges();
        List<TransactionSynchronization> callbacks = own();
        if (!callbacks.isEmpty()) {
            transaction.asIfCommitting(() -> callbacks.forEach(callback -> callback.beforeCommit(false)));
            Attempt.requireUnmarked(transaction);
            transaction.flushChanges();
            setAside(delivery);
            transaction.flushChanges();
        }
        if (Libraries.JPA) {
            Entities.clear();
        }
    }

    private void setAside(Delivery delivery) {
        var event = new Waiting(delivery, own(), new HashMap<>());
        waiting.add(event);
        registerOnly(event.callbacks());
        TransactionSynchronizationUtils.triggerBeforeCompletion();
        registerOnly(shared);
        for (Object key : List.copyOf(TransactionSynchronizationManager.getResourceMap().keySet())) {
            if (!sharedResources.contains(key)) {
                event.resources().put(key, TransactionSynchronizationManager.unbindResourceIfPossible(key));
            }
        }
    }

    private static void registerOnly(List<TransactionSynchronization> callbacks) {
        TransactionSynchronizationManager.clearSynchronization();
        TransactionSynchronizationManager.initSynchronization();
        callbacks.forEach(TransactionSynchronizationManager::registerSynchronization);
    }

    private List<TransactionSynchronization> own() {
        var callbacks = new ArrayList<>(TransactionSynchronizationManager.getSynchronizations());
        callbacks.removeAll(shared);
        return callbacks;
    }

    @Override
    public void afterCommit() {
        forEachEvent(TransactionSynchronizationUtils::invokeAfterCommit);
    }

    @Override
    public void afterCompletion(int status) {
        forEachEvent(callbacks -> TransactionSynchronizationUtils.invokeAfterCompletion(callbacks, status));
    }

    /** A callback finds the resources that its event has bound, and its failure leaves the other events' alone. */
    private void forEachEvent(Consumer<List<TransactionSynchronization>> call) {
        for (Waiting event : waiting) {
            Map<Object, Object> others = swap(event.resources().keySet(), event.resources());
            try {
                call.accept(event.callbacks());
            } catch (RuntimeException | Error e) {
                log.error(Attempt.CALLBACK_FAILED, event.delivery(), e.getClass().getName());
            } finally {
                event.resources().putAll(swap(event.resources().keySet(), others));
            }
        }
    }

    /** Binds other values to these keys, and returns those that they had. */
    private static Map<Object, Object> swap(Set<Object> keys, Map<Object, Object> values) {
        var before = new HashMap<Object, Object>();
        for (Object key : keys) {
            before.put(key, TransactionSynchronizationManager.unbindResourceIfPossible(key));
            if (values.get(key) != null) {
                TransactionSynchronizationManager.bindResource(key, values.get(key));
            }
        }
        return before;
    }

    /** An entity that stayed would hide a later handler's SQL, and be checked in each flush. */
    private static final class Entities {
        static void clear() {
            for (Object resource : TransactionSynchronizationManager.getResourceMap().values()) {
                if (resource instanceof EntityManagerHolder holder) {
                    holder.getEntityManager().clear();
                }
            }
        }
    }
}
