package example.postrider;

import jakarta.validation.Validator;
import java.util.List;
import javax.sql.DataSource;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.kafka.autoconfigure.KafkaConnectionDetails;
import org.springframework.boot.kafka.autoconfigure.KafkaProperties;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.transaction.PlatformTransactionManager;
import tools.jackson.databind.json.JsonMapper;

/**
 * Import this class to get an {@link Outbox} and, if {@code postrider.group} is set, a consumer that calls the
 * {@link EventHandler} beans. It declares no bean of a Spring Kafka type, because Boot would apply that to the
 * application's other listeners, or leave out its own.
 */
@Configuration(proxyBeanMethods = false)
@EnableConfigurationProperties(PostriderProperties.class)
public class PostriderConfiguration {
    @Bean
    Outbox postriderOutbox(DataSource dataSource, JsonMapper json) {
        return new Outbox(dataSource, json, "outbox_events");
    }

    @Bean
    Handlers postriderHandlers(
            PostriderProperties properties, List<EventHandler<?>> handlers, JsonMapper json, Validator validator) {
        return new Handlers(properties, handlers, json, validator);
    }

    @Bean
    @ConditionalOnProperty("postrider.group")
    EventConsumer postriderConsumer(PostriderProperties properties, Handlers handlers,
            DataSource dataSource, PlatformTransactionManager transactions,
            KafkaProperties kafka, KafkaConnectionDetails connection) {
        var inbox = new Inbox(properties.group(), dataSource, transactions);
        return new EventConsumer(properties, new KafkaSettings(kafka, connection), inbox, handlers);
    }
}
