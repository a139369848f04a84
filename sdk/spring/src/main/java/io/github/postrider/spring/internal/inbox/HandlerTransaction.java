package io.github.postrider.spring.internal.inbox;

import static java.util.concurrent.TimeUnit.SECONDS;

import io.github.postrider.spring.EventHandler.Action;
import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.transaction.TransactionManagers;
import io.github.postrider.spring.internal.inbox.Handlers.Handler;
import java.lang.reflect.Method;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Set;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.annotation.BeanFactoryAnnotationUtils;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.config.EmbeddedValueResolver;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.annotation.MergedAnnotations;
import org.springframework.core.annotation.MergedAnnotations.SearchStrategy;
import org.springframework.scheduling.annotation.Async;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionManager;
import org.springframework.transaction.TransactionTimedOutException;
import org.springframework.transaction.annotation.AnnotationTransactionAttributeSource;
import org.springframework.transaction.annotation.TransactionManagementConfigurer;
import org.springframework.transaction.interceptor.TransactionAttribute;
import org.springframework.util.Assert;
import org.springframework.util.StringUtils;

/** A handler joins the inbox's transaction, so Spring would silently ignore what its annotations ask of another. */
public final class HandlerTransaction {
    private static final Set<Integer> JOINING = Set.of(TransactionDefinition.PROPAGATION_REQUIRED,
            TransactionDefinition.PROPAGATION_MANDATORY, TransactionDefinition.PROPAGATION_SUPPORTS,
            TransactionDefinition.PROPAGATION_NESTED);
    // These are the annotations of Spring Framework, Spring Retry and Resilience4j.
    private static final Set<String> RETRYING = Set.of("Retryable", "Retry");

    private HandlerTransaction() {}

    /** Returns what the handler asks of its transaction, and throws if its work could commit apart or twice. */
    static TransactionDefinition of(String name, Class<?> type, Method method, ConfigurableListableBeanFactory beans) {
        Assert.state(!isAsync(type, method),
                () -> name + " is @Async, so its event would count as applied before it runs; remove that");
        Assert.state(Stream.of(method, type)
                        .flatMap(element -> MergedAnnotations.from(element, SearchStrategy.TYPE_HIERARCHY).stream())
                        .noneMatch(annotation -> RETRYING.contains(annotation.getType().getSimpleName())),
                () -> name + " would be repeated within one transaction, which saves the changes of each call; remove "
                        + "its @Retryable or @Retry, because the consumer retries for postrider.retry-for");
        TransactionAttribute asked = attribute(type, method, beans);
        if (asked == null) {
            return TransactionDefinition.withDefaults();
        }
        Assert.state(JOINING.contains(asked.getPropagationBehavior()),
                () -> name + " would leave the inbox's transaction, and could be applied twice; "
                        + "use the default propagation");
        DataSource dataSource = beans.getBeanProvider(DataSource.class).getIfUnique();
        TransactionManager manager = dataSource == null ? null : managerOf(asked, type, beans);
        Assert.state(manager == null || TransactionManagers.joins(manager, dataSource, beans),
                () -> name + " is @Transactional with another manager than the inbox's, so its changes would commit "
                        + "apart, and could be applied twice; name the manager of the primary DataSource, or move "
                        + "that work with its annotation to another bean, and make it safe to repeat");
        return asked;
    }

    public static boolean isAsync(Class<?> type, Method method) {
        return AnnotatedElementUtils.hasAnnotation(method, Async.class)
                || AnnotatedElementUtils.hasAnnotation(type, Async.class);
    }

    public static TransactionAttribute attribute(Class<?> type, Method method, ConfigurableListableBeanFactory beans) {
        var source = new AnnotationTransactionAttributeSource(false);
        source.setEmbeddedValueResolver(new EmbeddedValueResolver(beans));
        return source.getTransactionAttribute(method, type);
    }

    /** Chooses as Spring's interceptor does. */
    private static TransactionManager managerOf(TransactionAttribute asked, Class<?> type, BeanFactory beans) {
        if (StringUtils.hasText(asked.getQualifier())) {
            return BeanFactoryAnnotationUtils.qualifiedBeanOfType(
                    beans, TransactionManager.class, asked.getQualifier());
        }
        String ofClass = BeanFactoryAnnotationUtils.getQualifierValue(type);
        if (StringUtils.hasText(ofClass) && beans.containsBean(ofClass)
                && beans.isTypeMatch(ofClass, TransactionManager.class)) {
            return beans.getBean(ofClass, TransactionManager.class);
        }
        var configurer = beans.getBeanProvider(TransactionManagementConfigurer.class).getIfUnique();
        return configurer != null ? configurer.annotationDrivenTransactionManager()
                : beans.getBeanProvider(TransactionManager.class).getIfUnique();
    }

    /** Spring checks a timeout only before a statement, so a handler that ends with other work would commit late. */
    static Action<Object> limited(Action<Object> action, int seconds) {
        return seconds < 0 ? action : event -> {
            long began = System.nanoTime();
            action.apply(event);
            if (System.nanoTime() - began > SECONDS.toNanos(seconds)) {
                throw new TransactionTimedOutException("the handler has outlasted its timeout of " + seconds + " s");
            }
        };
    }

    /** H2 has a level of its own, which says nothing about production. */
    static void requireIsolation(Handler handler, Connection connection) throws SQLException {
        int asked = handler.transaction().getIsolationLevel();
        Assert.state(asked == TransactionDefinition.ISOLATION_DEFAULT || Database.of(connection) == Database.H2
                        || asked == connection.getTransactionIsolation(),
                () -> "the handler of " + handler.type() + " asks for another isolation level than the connection's, "
                        + "at which it would run; remove isolation and lock its rows, or set the level in the pool");
    }
}
