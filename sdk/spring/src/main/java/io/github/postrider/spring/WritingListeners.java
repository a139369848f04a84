package io.github.postrider.spring;

import io.github.postrider.spring.OutboxCalls.State;
import io.github.postrider.spring.internal.base.transaction.DatabaseTransaction;
import io.github.postrider.spring.internal.inbox.AnnotatedHandlers;
import java.lang.reflect.Method;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.stream.Stream;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.context.ApplicationEvent;
import org.springframework.context.ApplicationListener;
import org.springframework.context.event.EventListenerFactory;
import org.springframework.core.Ordered;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.event.TransactionPhase;
import org.springframework.transaction.event.TransactionalApplicationListenerMethodAdapter;
import org.springframework.transaction.event.TransactionalEventListener;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.Assert;
import org.springframework.util.ClassUtils;

/** Keeps an event listener that calls the {@link Outbox} from losing its event silently. */
final class WritingListeners implements EventListenerFactory, Ordered {
    private static final Logger log = LoggerFactory.getLogger(WritingListeners.class);
    private static final String REMEDY = "; use a plain @EventListener, which writes at once, in the same transaction";

    private final ConfigurableListableBeanFactory beans;
    private final Map<String, Class<?>> classes = new HashMap<>();
    private volatile boolean anyWrites;

    WritingListeners(ConfigurableListableBeanFactory beans) {
        this.beans = beans;
    }

    /** Spring asks this for every listener at the start. It only logs the exception of one that runs after a commit. */
    @Override
    public boolean supportsMethod(Method method) {
        var listener = AnnotatedElementUtils.findMergedAnnotation(method, TransactionalEventListener.class);
        boolean isAfter = listener != null && listener.phase() != TransactionPhase.BEFORE_COMMIT;
        boolean writes = calls(method, isAfter ? State.ENDED : State.OPEN).writes();
        boolean isAsync = OutboxCalls.leavesThread(method.getDeclaringClass(), method, beans);
        Assert.state(!writes || !isAfter && !isAsync, () -> nameOf(method) + " calls the Outbox "
                + (isAfter ? "after its transaction has ended" : "from another thread")
                + ", so the change would be saved without its event" + REMEDY);
        anyWrites |= writes;
        return listener != null && !isAfter;
    }

    @Override
    public ApplicationListener<?> createApplicationListener(String beanName, Class<?> type, Method method) {
        OutboxCalls calls = calls(method, State.OPEN);
        // A listener for all events also gets those that have nothing to do with a transaction.
        boolean needsTransaction = calls.writes()
                && !AnnotatedElementUtils.findMergedAnnotation(method, TransactionalEventListener.class)
                        .fallbackExecution()
                && Stream.of(method.getParameterTypes())
                        .noneMatch(it -> it.getName().matches("(java|org\\.springframework)\\..*"));
        var warned = new AtomicBoolean();
        return new TransactionalApplicationListenerMethodAdapter(beanName, type, method) {
            @Override
            public void onApplicationEvent(ApplicationEvent event) {
                var committing = DatabaseTransaction.committing();
                if (committing.isPresent() && shouldHandle(event)) {
                    String skipped = "Spring skips " + nameOf(method) + " for an event that is published in the commit";
                    if (calls.writes() || calls.publishes() && anyWrites) {
                        throw committing.get().fail(skipped + ", so its outbox event would be lost" + REMEDY);
                    } else if (!warned.getAndSet(true)) {
                        log.warn("{}; if it leads to the Outbox, make it a plain @EventListener", skipped);
                    }
                }
                boolean inTransaction = TransactionSynchronizationManager.isActualTransactionActive()
                        && TransactionSynchronizationManager.isSynchronizationActive();
                if (needsTransaction && !inTransaction && shouldHandle(event)) {
                    throw new IllegalTransactionStateException(nameOf(method) + " would not write its event, which "
                            + "was published outside a transaction; publish it from a @Transactional method");
                }
                super.onApplicationEvent(event);
            }
        };
    }

    /** Spring's own factory for these listeners has the order 50. */
    @Override
    public int getOrder() {
        return 49;
    }

    private OutboxCalls calls(Method listener, State state) {
        if (classes.isEmpty()) {
            for (String name : beans.getBeanNamesForType(Object.class)) {
                classes.computeIfAbsent(name, key -> AnnotatedHandlers.targetClass(beans, key));
            }
        }
        return new OutboxCalls(listener, state, beans, classes);
    }

    private static String nameOf(Method method) {
        return ClassUtils.getQualifiedMethodName(method);
    }
}
