package io.github.postrider.spring;

import java.lang.reflect.Method;
import java.util.stream.Stream;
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

/** Keeps a {@link TransactionalEventListener} that calls the {@link Outbox} from losing its event silently. */
record WritingListeners(ConfigurableListableBeanFactory beans) implements EventListenerFactory, Ordered {
    private static final String REMEDY = "; use a plain @EventListener, which writes at once, in the same transaction";

    /** Spring asks this for every listener at the start. It only logs the exception of one that runs after a commit. */
    @Override
    public boolean supportsMethod(Method method) {
        var listener = AnnotatedElementUtils.findMergedAnnotation(method, TransactionalEventListener.class);
        if (listener == null) {
            return false;
        }
        if (listener.phase() == TransactionPhase.BEFORE_COMMIT) {
            return OutboxCalls.existIn(method, OutboxCalls.State.OPEN, beans);
        }
        Assert.state(!OutboxCalls.existIn(method, OutboxCalls.State.ENDED, beans), () -> nameOf(method)
                + " calls the Outbox after its transaction has ended, so the change would be saved without its event"
                + REMEDY);
        return false;
    }

    @Override
    public ApplicationListener<?> createApplicationListener(String beanName, Class<?> type, Method method) {
        // A listener for all events also gets those that have nothing to do with a transaction.
        boolean needsTransaction = !AnnotatedElementUtils.findMergedAnnotation(method, TransactionalEventListener.class)
                .fallbackExecution() && Stream.of(method.getParameterTypes())
                .noneMatch(it -> it.getName().matches("(java|org\\.springframework)\\..*"));
        return new TransactionalApplicationListenerMethodAdapter(beanName, type, method) {
            @Override
            public void onApplicationEvent(ApplicationEvent event) {
                var committing = DatabaseTransaction.committing();
                if (committing.isPresent() && shouldHandle(event)) {
                    throw committing.get().fail(nameOf(method) + " would not write its event, which was published "
                            + "after the commit had begun" + REMEDY);
                }
                if (needsTransaction && !TransactionSynchronizationManager.isActualTransactionActive()
                        && shouldHandle(event)) {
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

    private static String nameOf(Method method) {
        return ClassUtils.getQualifiedMethodName(method);
    }
}
