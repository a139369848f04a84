package io.github.postrider.spring.internal.kafka;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.postrider.spring.DeadLetterEvent;
import io.github.postrider.spring.OnKafka;
import io.github.postrider.spring.PostriderConsumer;
import io.github.postrider.spring.PostriderConsumer.Deleted;
import io.github.postrider.spring.Service;
import io.github.postrider.spring.internal.backlog.Backlog;
import io.github.postrider.spring.internal.backlog.Policy;
import io.github.postrider.spring.internal.base.GroupOptions.OnFailure;
import io.github.postrider.spring.internal.base.tracing.Tracing;
import io.github.postrider.spring.internal.inbox.Shares;
import io.github.postrider.spring.internal.position.ServerWatch;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.simple.SimpleMeterRegistry;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.support.StaticListableBeanFactory;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.context.event.EventListener;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.kafka.annotation.KafkaListener;

/** The consumer on a real broker. The contract suite in relay/internal/tests/services has the cases with replicas. */
class ConsumerTest extends OnKafka {
    static class OwnListener {
        final List<String> received = new CopyOnWriteArrayList<>();

        @KafkaListener(topics = "${postrider.topics}", autoStartup = "true")
        void on(String value) {
            received.add(value);
        }
    }

    static class DeadLetterListener {
        final List<DeadLetterEvent> received = new CopyOnWriteArrayList<>();

        @EventListener
        void on(DeadLetterEvent event) {
            received.add(event);
            throw new IllegalStateException("hush");
        }
    }

    @Test
    void consumersBrokersServeTheTopicsAndDeadLettersBesideTheServicesListener(CapturedOutput log) throws Exception {
        send(0, "good", "hush");
        start(List.of(OwnListener.class), "spring.kafka.bootstrap-servers=" + closedPort(),
                "spring.kafka.consumer.bootstrap-servers=" + brokers, "spring.kafka.client-id=shop",
                "spring.kafka.consumer.group-id=" + topic + "-own", "spring.kafka.consumer.auto-offset-reset=earliest");

        await(() -> applied.equals(List.of("good")) && service.bean(OwnListener.class).received.size() == 2);
        await(() -> committed(0) == 3);
        assertThat(log).contains("is a dead letter").doesNotContain("hush");
        assertThat(consumer.status()).isEqualTo(new PostriderConsumer.Status(true, null, List.of(), List.of()));
    }

    @Test
    @Tag("wide")
    void deadLettersReachTheListenerAndTheMetrics(CapturedOutput log) {
        send(0, "hush", "later");
        start(List.of(DeadLetterListener.class, SimpleMeterRegistry.class));
        var meters = service.bean(MeterRegistry.class);
        await(() -> meters.find("inbox.blocked.keys").gauges().stream().anyMatch(keys -> keys.value() == 1));
        await(() -> committed(0) == 3 && meters.get("inbox.up").gauge().value() == 1);

        assertThat(applied).isEmpty();
        assertThat(service.bean(DeadLetterListener.class).received).extracting(it -> it.error().getMessage())
                .containsExactly("hush", "an earlier event of its key is parked");
        assertThat(log).doesNotContain("hush");
        assertThat(meters.get("inbox.dead.letter").tag("class", "behind").counter().count()).isOne();
        assertThat(meters.getMeters()).anyMatch(meter -> meter.getId().getName().startsWith("kafka.consumer"));

        service.jdbc().execute("ALTER TABLE inbox_parked RENAME TO elsewhere");
        await(() -> String.valueOf(consumer.status().error()).contains("inbox_parked"));
        service.jdbc().execute("ALTER TABLE elsewhere RENAME TO inbox_parked");
        await(() -> consumer.status().error() == null);
        consumer.stop();
        assertThat(meters.get("inbox.up").gauge().value()).isZero();
        assertThat(meters.find("inbox.consumer.lag").gauges()).isEmpty();
    }

    @Test
    void skipLetsTheKeyGoOn() {
        send(0, "hush", "later");
        start(List.of(), "postrider.on-failure=skip");
        await(() -> applied.contains("later"));
        assertThat(service.committed("SELECT record_key FROM inbox_parked")).containsExactly("key");
    }

    @ParameterizedTest
    @ValueSource(strings = {"classic", "consumer"})
    @Tag("wide")
    void continueOnLossReportsDeletedRecordsButNotADeletedMarker(String protocol, CapturedOutput log)
            throws Exception {
        send(0, "first");
        send(1, "other");
        start(List.of(), "spring.kafka.consumer.properties.group.protocol=" + protocol,
                "postrider.continue-on-loss=true");
        // Each transaction ends with a marker.
        await(() -> applied.size() == 2 && committed(0) == 2 && committed(1) == 2);
        consumer.stop();
        send(0, "a", "b", "c");
        admin.deleteRecords(Map.of(partition(0), RecordsToDelete.beforeOffset(4),
                partition(1), RecordsToDelete.beforeOffset(2))).all().get();

        consumer.start();
        await(() -> applied.contains("c") && committed(0) == 6);
        assertThat(applied).containsExactlyInAnyOrder("first", "other", "c");
        assertThat(consumer.status().deleted()).containsExactly(new Deleted(topic, 0, 2, 3));
        assertThat(log).containsOnlyOnce("Kafka deleted the offsets");
        assertThat(service.committed("SELECT stream FROM inbox_watermarks")).isEmpty();
        assertThat(offset(0).metadata()).doesNotContain("position");
    }

    @Test
    @Tag("wide")
    void memberLeavesItsGroupOnlyWhileEveryHandlerIsStuck() throws Exception {
        send(0, "stuck");
        start(List.of(), "spring.kafka.listener.concurrency=2",
                "spring.kafka.consumer.properties.max.poll.interval.ms=2000");
        await(() -> !consumer.status().waiting().isEmpty());
        send(1, "passes");
        await(() -> applied.contains("passes"));
        assertThat(consumer.status().error()).isNull();

        send(1, "stuck too");
        await(() -> String.valueOf(consumer.status().error()).contains("every handler is stuck"));
        await(() -> admin.describeConsumerGroups(List.of(topic)).all().get().get(topic).members().isEmpty());
        released.countDown();
        send(0, "afterwards");
        await(() -> applied.contains("afterwards"));
        assertThat(applied).containsExactlyInAnyOrder("stuck", "passes", "stuck too", "afterwards");
    }

    @Test
    @Tag("wide")
    void partitionThatWasPausedForItsSizeIsReadToItsEnd() throws Exception {
        var large = new ArrayList<>(List.of("stuck"));
        for (int i = 0; i < 30; i++) {
            large.add(i + " ".repeat(500_000 + i));
        }
        send(0, large.toArray(String[]::new));
        start(List.of());
        await(() -> !consumer.status().waiting().isEmpty());
        released.countDown();
        await(() -> applied.size() == large.size());
        assertThat(applied.equals(large)).isTrue();
    }

    @Test
    void missingTopicIsNamedAndTheOthersAreRead(CapturedOutput log) {
        send(0, "good");
        start(List.of(), "postrider.topics=" + topic + ", " + topic + "-mistyped");
        await(() -> applied.contains("good"));
        assertThat(log).containsOnlyOnce("does not exist, so").contains(topic + "-mistyped does not exist");
    }

    @Test
    void serviceStartsAndStopsWhileKafkaIsDown() throws Exception {
        start(List.of(), "spring.kafka.bootstrap-servers=" + closedPort());
        service.inTransaction(() -> service.outbox().write("Order", "1", "Created", null));
        assertThat(consumer.status().running()).isFalse();
        assertThat(consumer.status().error()).contains("Kafka");
        consumer.stop();
        assertThat(Thread.getAllStackTraces().keySet()).noneMatch(it -> it.getName().equals("postrider-poller"));
    }

    @Test
    void memberWithoutAConnectionSaysSo() throws Exception {
        var client = new KafkaConsumer<>(Map.<String, Object>of("bootstrap.servers", closedPort(), "group.id", topic),
                new ByteArrayDeserializer(), new ByteArrayDeserializer());
        var properties = Service.properties(OnFailure.DEAD_LETTER);
        var backlog = new Backlog(new Policy(properties, System::nanoTime), 1, () -> {}, System::nanoTime);
        var fetcher = new Fetcher(client, properties.replayTopic(), backlog, Shares.BYTES);
        var checkpoint = new Checkpoint(new DriverManagerDataSource(), properties,
                new Tracing(new StaticListableBeanFactory()), new ServerWatch());
        var assignments = new Assignments(properties, fetcher, backlog, null, null, checkpoint, null);
        try (checkpoint; var member = new Member(client, properties, backlog, null, fetcher, assignments, Duration.ZERO,
                new Latest(0))) {
            await(() -> {
                member.step();
                return "it cannot reach Kafka".equals(member.error());
            });
        }
    }
}
