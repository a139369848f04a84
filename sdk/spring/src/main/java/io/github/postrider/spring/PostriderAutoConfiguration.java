package io.github.postrider.spring;

import io.github.postrider.spring.internal.base.json.Json;
import io.github.postrider.spring.internal.base.tracing.Tracing;
import io.github.postrider.spring.internal.base.transaction.TransactionManagers;
import io.github.postrider.spring.internal.inbox.Groups;
import io.github.postrider.spring.internal.schema.Schema;
import io.github.postrider.spring.test.TestEvents;
import javax.sql.DataSource;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.autoconfigure.condition.ConditionalOnSingleCandidate;
import org.springframework.boot.sql.init.dependency.DependsOnDatabaseInitialization;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.ImportRuntimeHints;
import org.springframework.context.support.PropertySourcesPlaceholderConfigurer;
import org.springframework.core.env.ConfigurableEnvironment;

/** Provides the {@link Outbox}, and {@link TestEvents} in tests. The test slices for databases load it too. */
@AutoConfiguration(afterName = {
    "org.springframework.boot.autoconfigure.jdbc.DataSourceAutoConfiguration",
    "org.springframework.boot.jdbc.autoconfigure.DataSourceAutoConfiguration"})
@ImportRuntimeHints(Settings.Hints.class)
public final class PostriderAutoConfiguration {
    PostriderAutoConfiguration() {}

    @Bean
    static TransactionManagers postriderTransactionManagers() {
        return new TransactionManagers();
    }

    @Bean
    static WritingListeners postriderWritingListeners(ConfigurableListableBeanFactory beans) {
        return new WritingListeners(beans);
    }

    @Bean
    Settings postriderSettings(ConfigurableEnvironment environment,
            ObjectProvider<PropertySourcesPlaceholderConfigurer> placeholders) {
        return Settings.of(environment, placeholders.getIfUnique());
    }

    @Bean
    Json postriderJson(ApplicationContext context) {
        return new Json(context);
    }

    @Bean
    Tracing postriderTracing(BeanFactory beans) {
        return new Tracing(beans);
    }

    @Bean
    Groups postriderGroups(Settings settings, Json json, ConfigurableListableBeanFactory beans) {
        return new Groups(settings.groups(), json, beans);
    }

    @Bean
    @ConditionalOnSingleCandidate(DataSource.class)
    Outbox postriderOutbox(DataSource dataSource, Json json, Tracing tracing, ObjectProvider<Schema> schema,
            Settings settings) {
        // Depending on the schema would make a cycle of an entity listener, the outbox and JPA's own initialization.
        Runnable createTables = () -> schema.getObject().afterSingletonsInstantiated();
        return new Outbox(dataSource, json, tracing, createTables, settings.properties().schema(), "outbox_events",
                null);
    }

    @Bean
    @ConditionalOnSingleCandidate(DataSource.class)
    @DependsOnDatabaseInitialization
    Schema postriderSchema(DataSource dataSource, Settings settings) {
        var properties = settings.properties();
        return new Schema(dataSource, properties.initializeSchema(), properties.schema(), properties.payloadType());
    }

    /** With this property, Boot may declare only Kafka's transaction manager, under which every write would fail. */
    @Bean
    @ConditionalOnSingleCandidate(DataSource.class)
    @ConditionalOnProperty("spring.kafka.producer.transaction-id-prefix")
    SmartInitializingSingleton postriderTransactionManagerCheck(DataSource dataSource, BeanFactory beans) {
        return () -> TransactionManagers.of(dataSource, beans);
    }

    @Bean
    @ConditionalOnSingleCandidate(DataSource.class)
    @ConditionalOnClass(name = "org.springframework.test.context.TestContext")
    TestEvents postriderTestEvents(DataSource dataSource, Groups groups, ApplicationContext context) {
        return new TableEvents(dataSource, groups, context);
    }
}
