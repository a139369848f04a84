package io.github.postrider.spring.internal.base.transaction;

import java.util.List;
import javax.sql.DataSource;
import org.springframework.beans.BeanWrapperImpl;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.core.PriorityOrdered;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.TransactionAwareDataSourceProxy;
import org.springframework.transaction.ConfigurableTransactionManager;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionExecution;
import org.springframework.transaction.TransactionExecutionListener;
import org.springframework.transaction.TransactionManager;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.support.TransactionSynchronizationUtils;

/** Listens to every transaction manager of a DataSource, including those that the service declares itself. */
public final class TransactionManagers implements BeanPostProcessor, PriorityOrdered {
    private record Listener(ConfigurableTransactionManager manager, DataSource dataSource)
            implements TransactionExecutionListener {
        /** What was held back before a savepoint must not be sent after it, where a rollback would undo it. */
        @Override
        public void beforeBegin(TransactionExecution execution) {
            if (execution.isNested()) {
                DatabaseTransaction.find(dataSource).ifPresent(DatabaseTransaction::flushOutsideCallbacks);
            }
        }

        @Override
        public void afterBegin(TransactionExecution execution, Throwable failure) {
            if (failure == null && execution instanceof TransactionStatus status && !status.hasSavepoint()) {
                DatabaseTransaction.begun(manager, dataSource, status);
            }
        }

        /** Spring calls this after every synchronization's beforeCommit and beforeCompletion. */
        @Override
        public void beforeCommit(TransactionExecution execution) {
            DatabaseTransaction.find(dataSource).ifPresent(transaction -> transaction.aboutToCommit(execution));
        }

        @Override
        public void afterCommit(TransactionExecution execution, Throwable failure) {
            DatabaseTransaction.find(dataSource).ifPresent(transaction -> transaction.release(execution));
        }
    }

    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        if (bean instanceof ConfigurableTransactionManager manager
                && manager.getTransactionExecutionListeners().stream().noneMatch(Listener.class::isInstance)) {
            DataSource dataSource = dataSourceOf(manager);
            if (dataSource != null) {
                manager.addListener(new Listener(manager, dataSource));
            }
        }
        return bean;
    }

    /** A manager that another post-processor depends on is created early, and must not be missed. */
    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE;
    }

    /** Returns the manager for the inbox. The primary one may be Kafka's, or that of another database. */
    public static PlatformTransactionManager of(DataSource dataSource, BeanFactory beans) {
        var all = beans.getBeanProvider(PlatformTransactionManager.class);
        List<PlatformTransactionManager> fitting = all.stream().filter(it -> manages(it, dataSource)).toList();
        PlatformTransactionManager primary = all.getIfUnique();
        if (primary != null && manages(primary, dataSource)) {
            return primary;
        }
        // An ORM's manager also serves plain JDBC, but not the other way round.
        return fitting.stream().filter(it -> !(it instanceof DataSourceTransactionManager)).findFirst()
                .or(() -> fitting.stream().findFirst())
                .orElseThrow(() -> new IllegalStateException("no transaction manager belongs to the DataSource; "
                        + "declare a JdbcTransactionManager or a JpaTransactionManager as a @Primary bean. Boot leaves "
                        + "its own out if spring.kafka.producer.transaction-id-prefix is set"));
    }

    /** Reports whether a manager would take part in the inbox's transaction. JDBC's does not in JPA's. */
    public static boolean joins(TransactionManager manager, DataSource dataSource, BeanFactory beans) {
        PlatformTransactionManager inbox = of(dataSource, beans);
        return manager == inbox || manager.getClass() == inbox.getClass() && manages(manager, dataSource);
    }

    /** Returns the key under which a manager binds this DataSource's connection to the thread. */
    static Object keyOf(DataSource dataSource) {
        return TransactionSynchronizationUtils.unwrapResourceIfNecessary(
                dataSource instanceof TransactionAwareDataSourceProxy proxy ? proxy.getTargetDataSource() : dataSource);
    }

    private static boolean manages(TransactionManager manager, DataSource dataSource) {
        DataSource own = dataSourceOf(manager);
        return own != null && keyOf(own) == keyOf(dataSource);
    }

    /** The managers for JDBC, JPA and Hibernate all have this property, but no interface declares it. */
    private static DataSource dataSourceOf(Object manager) {
        var properties = new BeanWrapperImpl(manager);
        return properties.isReadableProperty("dataSource")
                && properties.getPropertyValue("dataSource") instanceof DataSource found ? found : null;
    }
}
