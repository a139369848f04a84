package io.github.postrider.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.postrider.spring.EventHandler.Event;
import io.github.postrider.spring.Service.Script;
import io.github.postrider.spring.internal.base.transaction.TransactionManagers;
import io.github.postrider.spring.internal.inbox.Groups;
import io.github.postrider.spring.internal.kafka.KafkaSettings;
import io.github.postrider.spring.test.TestEvents;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Primary;
import org.springframework.context.annotation.Scope;
import org.springframework.context.annotation.ScopedProxyMode;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.ConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.kafka.core.ProducerFactory;
import org.springframework.kafka.transaction.KafkaTransactionManager;
import org.springframework.scheduling.annotation.Async;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.TransactionTemplate;

/** Set-ups that must fail the start, and their nearest neighbours that must not. No server is involved. */
@Tag("wide")
class StartTest {
    // Nothing listens on port 1, so the database and Kafka are down.
    private static final List<String> OUTAGE = List.of("spring.datasource.url=jdbc:postgresql://127.0.0.1:1/shop",
            "spring.kafka.bootstrap-servers=127.0.0.1:1", "postrider.group=points", "postrider.topics=events");
    private static final String KAFKA_TRANSACTIONS = "spring.kafka.producer.transaction-id-prefix=tx-";

    record Created(int n) {}

    static class TwoParameters {
        @PostriderHandler("Created")
        void on(Created created, String key) {}
    }

    static class TakesText {
        @PostriderHandler("Created")
        void on(Event<String> event) {}
    }

    static class TakesRecords {
        @PostriderHandler("Created")
        void on(List<ConsumerRecord<String, String>> records) {}
    }

    static class Asynchronous {
        @Async
        @PostriderHandler("Created")
        void on(Created created) {}
    }

    @Transactional(propagation = Propagation.REQUIRES_NEW)
    static class OwnTransaction {
        @PostriderHandler("Created")
        void on(Created created) {}
    }

    @Transactional
    static class BehindItsProxy {
        @PostriderHandler("Created")
        private void on(Created created) {}

        public void other() {}
    }

    static class SecondHandler {
        @PostriderHandler("Scripted")
        void on(Created created) {}
    }

    static class TwoFactories {
        @Bean
        ConsumerFactory<String, String> one() {
            return new DefaultKafkaConsumerFactory<>(Map.of("bootstrap.servers", "127.0.0.1:1"));
        }

        @Bean
        ConsumerFactory<String, String> two() {
            return one();
        }

        @Bean
        ProducerFactory<String, String> elsewhere() {
            return new DefaultKafkaProducerFactory<>(Map.of("bootstrap.servers", "127.0.0.1:2"));
        }

        @Bean
        ProducerFactory<String, String> here() {
            return new DefaultKafkaProducerFactory<>(Map.of("bootstrap.servers", "127.0.0.1:1", "batch.size", 7));
        }

        @Bean
        KafkaTemplate<String, String> template() {
            return new KafkaTemplate<>(here());
        }
    }

    static class TwoClusters extends TwoFactories {
        @Bean
        ConsumerFactory<String, String> three() {
            return new DefaultKafkaConsumerFactory<>(Map.of("bootstrap.servers", "127.0.0.1:2"));
        }
    }

    static class WithPlaceholders {
        @PostriderHandler(value = "${type}", group = "${stage}-reports")
        void on(Created created) {}
    }

    static class BothManagers {
        @Bean
        @Primary
        KafkaTransactionManager<?, ?> kafka(ProducerFactory<?, ?> producers) {
            return new KafkaTransactionManager<>(producers);
        }

        @Bean
        JdbcTransactionManager jdbc(DataSource dataSource) {
            return new JdbcTransactionManager(dataSource);
        }
    }

    static class SameGroup {
        @KafkaListener(topics = "${listener.topic}", groupId = "points")
        void on(String value) {}
    }

    static class Seeder {
        Seeder(Outbox outbox, TransactionTemplate transaction) {
            transaction.executeWithoutResult(status -> outbox.write("Order", "1", "Seeded", null));
        }
    }

    abstract static class Generic<T> {
        static final List<Object> RECEIVED = new ArrayList<>();

        @PostriderHandler("Created")
        void on(Event<T> event) {
            RECEIVED.add(event.payload());
        }
    }

    @Scope(value = "prototype", proxyMode = ScopedProxyMode.TARGET_CLASS)
    static class Scoped extends Generic<Created> {}

    static Stream<Arguments> faults() {
        return Stream.of(
                Arguments.of(TwoParameters.class, "", "take only the payload"),
                Arguments.of(TakesText.class, "", "take a record"),
                Arguments.of(TakesRecords.class, "", "one event at a time"),
                Arguments.of(Script.class, "postrider.ignored-types=Order*", "takes no patterns"),
                Arguments.of(Script.class, "postrider.key-file=missing.json", "cannot read postrider.key-file"),
                Arguments.of(Asynchronous.class, "", "is @Async"),
                Arguments.of(OwnTransaction.class, "", "would leave the inbox's transaction"),
                Arguments.of(BehindItsProxy.class, "", "neither private nor final"),
                Arguments.of(SecondHandler.class, "", "Scripted has two handlers"),
                Arguments.of(TwoClusters.class, "", "name different brokers"),
                Arguments.of(WithPlaceholders.class, "stage=test", "placeholder 'type'"),
                Arguments.of(SameGroup.class, "listener.topic=events", "would take some of its events"),
                Arguments.of(Script.class, KAFKA_TRANSACTIONS, "spring.kafka.producer.transaction-id-prefix is set"),
                Arguments.of(Script.class, "postrider.ignored-types=Viewed, Scripted", "both handled and ignored"),
                Arguments.of(Script.class, "postrider.topics=orders-*", "not a topic's name"),
                Arguments.of(Script.class, "postrider.retry-fro=1s", "postrider.retry-fro"),
                Arguments.of(Script.class, "spring.kafka.properties.security.protocol=TLS", "security.protocol"));
    }

    @ParameterizedTest
    @MethodSource("faults")
    void setUpThatCanNeverWorkFailsTheStart(Class<?> bean, String property, String advice) {
        assertThatThrownBy(() -> start(bean, OUTAGE, property).close()).hasStackTraceContaining(advice);
    }

    @Test
    void handlersWithoutAGroupFailTheStartExceptInATest() {
        assertThatThrownBy(() -> start(Script.class, OUTAGE.subList(0, 2)).close())
                .hasStackTraceContaining("set postrider.group");
        try (var onH2 = start(Script.class, List.of())) {
            assertThat(onH2.getBean(PostriderConsumer.class).isRunning()).isFalse();
        }
    }

    @Test
    void outagesAndKafkasManagerBesideTheDatabasesDoNot() {
        try (var context = start(BothManagers.class, OUTAGE, KAFKA_TRANSACTIONS)) {
            assertThat(context.getBean(PostriderConsumer.class).isRunning()).isTrue();
            assertThat(TransactionManagers.of(context.getBean(DataSource.class), context))
                    .isSameAs(context.getBean("jdbc"));
        }
    }

    @Test
    void factoriesForTheSameBrokersNeedNoPrimary() {
        try (var context = start(TwoFactories.class, OUTAGE)) {
            assertThat(context.getBean(PostriderConsumer.class).isRunning()).isTrue();
            assertThat(KafkaSettings.of(context, Service.properties(null)).producer()).containsEntry("batch.size", 7);
        }
    }

    @Test
    void handlersTypeAndGroupMayHavePlaceholders() {
        try (var context = start(WithPlaceholders.class,
                List.of("type=Created", "stage=test", "postrider.consumers.test-reports.topics=events"))) {
            assertThat(context.getBean(Groups.class).find("test-reports").orElseThrow().types())
                    .containsOnly("Created");
        }
    }

    @Test
    void listenerOfAnotherTopicMayShareTheGroup() {
        try (var context = start(SameGroup.class, OUTAGE, "listener.topic=payments")) {
            assertThat(context.getBean(PostriderConsumer.class).isRunning()).isTrue();
        }
    }

    @Test
    void beanCanWriteWhileItIsCreatedAndAMissingTableIsExplained() {
        try (var context = start(Seeder.class, List.of("spring.flyway.enabled=true"))) {
            assertThat(context.getBean(TestEvents.class).written()).hasSize(1);
        }
        assertThatThrownBy(() -> start(Seeder.class, List.of("postrider.initialize-schema=never")).close())
                .hasStackTraceContaining("postrider schema print");
    }

    @Test
    void handlerIsFoundOnALazyScopedBeanWithAGenericBase() {
        try (var context = start(Scoped.class, List.of("spring.main.lazy-initialization=true"))) {
            new TransactionTemplate(context.getBean(PlatformTransactionManager.class)).executeWithoutResult(status ->
                    context.getBean(Outbox.class).write("Order", "1", "Created", new Created(7)));
            assertThat(context.getBean(TestEvents.class).deliver()).isOne();
            assertThat(Generic.RECEIVED).containsExactly(new Created(7));
        }
    }

    @Test
    void clientsOnTheSameBrokersKeepTheirOwnSettings() {
        KafkaSettings kafka = settings("spring.kafka.consumer.properties.sasl.mechanism=PLAIN",
                "spring.kafka.producer.properties.sasl.mechanism=SCRAM-SHA-256", "spring.kafka.producer.acks=0",
                "spring.kafka.admin.properties.sasl.mechanism=SCRAM-SHA-512",
                "spring.kafka.consumer.isolation-level=read_uncommitted");
        assertThat(kafka.consumer()).containsEntry("sasl.mechanism", "PLAIN")
                .containsEntry("isolation.level", "read_committed");
        assertThat(kafka.producer()).containsEntry("sasl.mechanism", "SCRAM-SHA-256").containsEntry("acks", "all");
        assertThat(kafka.admin()).containsEntry("sasl.mechanism", "SCRAM-SHA-512");
    }

    @Test
    void clientsOnOtherBrokersTakeTheConsumersConnection() {
        String[] consumer = {"spring.kafka.consumer.bootstrap-servers=127.0.0.1:2",
            "spring.kafka.consumer.security.protocol=SSL", "spring.kafka.admin.auto-create=false"};
        KafkaSettings kafka = settings(consumer);
        assertThat(List.of(kafka.producer(), kafka.admin())).allSatisfy(client -> assertThat(client)
                .containsEntry("bootstrap.servers", List.of("127.0.0.1:2")).containsEntry("security.protocol", "SSL"));

        assertThat(settings(consumer[0], "spring.kafka.admin.security.protocol=SASL_SSL").admin())
                .containsEntry("bootstrap.servers", List.of("127.0.0.1:2"))
                .containsEntry("security.protocol", "SASL_SSL");
    }

    @Test
    void deadLettersAreCompressedUnlessTheServiceNamesACodec() {
        assertThat(settings().producer()).containsEntry("compression.type", "gzip");
        assertThat(settings("spring.kafka.producer.compression-type=none").producer())
                .containsEntry("compression.type", "none");
    }

    private static KafkaSettings settings(String... properties) {
        try (var context = start(Script.class, List.of("spring.kafka.bootstrap-servers=127.0.0.1:1"), properties)) {
            return KafkaSettings.of(context, Service.properties(null));
        }
    }

    private static ConfigurableApplicationContext start(Class<?> bean, List<String> base, String... more) {
        var properties = Stream.concat(base.stream(), Stream.of(more)).filter(it -> !it.isEmpty()).toList();
        return Service.run(false, Stream.<Class<?>>of(Script.class, bean).distinct().toList(), properties);
    }
}
