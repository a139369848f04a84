package io.github.postrider.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import com.zaxxer.hikari.HikariDataSource;
import io.github.postrider.spring.Service.Script;
import io.github.postrider.spring.internal.inbox.Shares;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.logging.LogLevel;
import org.springframework.boot.logging.LoggingSystem;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.datasource.TransactionAwareDataSourceProxy;
import org.springframework.jdbc.datasource.lookup.IsolationLevelDataSourceRouter;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionTemplate;

@Tag("wide")
class FailingKeysTest extends OnKafka {
    /** Two further groups, whose handlers need a second connection. */
    static class Audits {
        static final AtomicInteger DONE = new AtomicInteger();
        @Autowired PlatformTransactionManager transactions;

        @PostriderHandler(value = "Scripted", group = "spring_one")
        void one(Object text) throws InterruptedException {
            Thread.sleep(300);
            var own = new TransactionTemplate(transactions);
            own.setPropagationBehavior(TransactionDefinition.PROPAGATION_REQUIRES_NEW);
            own.executeWithoutResult(status -> DONE.incrementAndGet());
        }

        @PostriderHandler(value = "Scripted", group = "spring_two")
        void two(Object text) throws InterruptedException {
            one(text);
        }
    }

    private static final LoggingSystem LOGGING = LoggingSystem.get(FailingKeysTest.class.getClassLoader());

    @AfterEach
    void restoreLogging() {
        LOGGING.setLogLevel("io.github.postrider.spring.Worker", null);
    }

    /** The records have the headers that a relay gives them. */
    @Test
    void goodKeyIsAppliedAfterThousandsThatFail() {
        int keys = "full".equals(System.getenv("POSTRIDER_TEST_TIER")) ? 50_000 : 2000;
        start(List.of());
        service.bean(Script.class).action = event -> applied.add((String) event.payload());
        // The captured log would count as heap.
        LOGGING.setLogLevel("io.github.postrider.spring.Worker", LogLevel.ERROR);
        long before = heap();
        try (var producer = new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", brokers,
                "max.in.flight.requests.per.connection", 1), new StringSerializer(), new StringSerializer())) {
            for (int i = 0; i < keys; i++) {
                var record = new ProducerRecord<>(topic, 0, "Order-" + i, "{\"orderId\":" + i + ",\"amount\":20}");
                Map.of("event_id", UUID.randomUUID().toString(), "event_type", "Scripted", "aggregate_type", "Order",
                        "aggregate_id", "" + i, "content-type", "application/json", "traceparent", "0".repeat(55))
                        .forEach((name, value) -> record.headers().add(name, value.getBytes(UTF_8)));
                producer.send(record);
            }
        }
        send(0, "good");
        Awaitility.await().atMost(Duration.ofMillis(30_000 + 20L * keys)).until(() -> applied.contains("good"));
        assertThat(consumer.status().waiting()).hasSizeBetween(100, 110);
        assertThat(heap() - before).isLessThan(Shares.BYTES);
    }

    @Test
    void groupsTogetherLeaveAConnectionFree(CapturedOutput log) {
        send(0, "a", "b", "c");
        send(1, "d", "e", "f");
        try {
            start(List.of(Audits.class), "postrider.consumers.spring_one.topics=" + topic,
                    "postrider.consumers.spring_two.topics=" + topic, "spring.kafka.listener.concurrency=2",
                    "spring.datasource.hikari.maximum-pool-size=2", "spring.datasource.hikari.connection-timeout=5000");
            await(() -> Audits.DONE.get() == 12 && applied.size() == 6);
            assertThat(log).doesNotContain("failed, attempt");
            consumer.stop();
        } finally {
            admin.deleteTopics(Stream.of("spring_one", "spring_two")
                    .flatMap(group -> Stream.of(group + ".dead", group + ".replay")).toList());
            admin.deleteConsumerGroups(List.of("spring_one", "spring_two"));
        }
    }

    @Test
    void poolsSizeIsFoundBehindItsWrappersAndTheMemoryIsDivided() {
        try (var pool = new HikariDataSource()) {
            pool.setMaximumPoolSize(7);
            var routing = new IsolationLevelDataSourceRouter();
            routing.setTargetDataSources(Map.of());
            routing.setDefaultTargetDataSource(pool);
            routing.afterPropertiesSet();
            Shares shares = Shares.of(new TransactionAwareDataSourceProxy(routing), 4);
            assertThat(shares.connections().availablePermits()).isEqualTo(6);
            assertThat(shares.bytes()).isEqualTo(16 << 20);
        }
        assertThat(Shares.of(new DriverManagerDataSource(), 1).connections().availablePermits()).isGreaterThan(1000);
    }

    /** The serial collector leaves dead objects in up to 5% of the old generation, except every fourth time. */
    private static long heap() {
        long least = Long.MAX_VALUE;
        for (int i = 0; i < 4; i++) {
            System.gc();
            least = Math.min(least, Runtime.getRuntime().totalMemory() - Runtime.getRuntime().freeMemory());
        }
        return least;
    }
}
