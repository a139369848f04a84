package io.github.postrider.spring;

import io.github.postrider.spring.internal.base.tracing.Tracing;
import io.github.postrider.spring.internal.inbox.Groups;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnBean;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;

/**
 * Provides the {@link PostriderConsumer}. It declares no bean of a Spring Kafka type, because Boot would apply that to
 * the service's other listeners, or leave out its own.
 */
@AutoConfiguration(after = PostriderAutoConfiguration.class)
@ConditionalOnBean(Groups.class)
@Import(HealthComponent.Registrar.class)
public final class PostriderConsumerAutoConfiguration {
    PostriderConsumerAutoConfiguration() {}

    @Bean
    PostriderConsumer postriderConsumer(Groups groups, Tracing tracing, ApplicationContext context) {
        return new PostriderConsumer(groups, tracing, context);
    }
}
