package io.github.postrider.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.postrider.spring.Servers.Scratch;
import io.github.postrider.spring.Service.Script;
import io.github.postrider.spring.internal.base.Database;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Records that are too much for a heap. The consumer has a JVM of its own. */
@Tag("wide")
@EnabledIfEnvironmentVariable(named = "POSTRIDER_TEST_TIER", matches = "full")
class MemoryTest extends OnKafka {
    static final class Replica {
        private Replica() {}

        public static void main(String[] properties) {
            var context = Service.run(false, List.of(Script.class), List.of(properties));
            context.registerShutdownHook();
            context.getBean(Script.class).action = event -> {
                if (event.payload().equals("fatal")) {
                    Runtime.getRuntime().halt(1);
                }
                Thread.sleep(event.payload().equals("slow") ? 250 : 20);
            };
            context.getBean(PostriderConsumer.class).start();
        }
    }

    @TempDir
    private Path directory;
    private Scratch database;
    private Process replica;

    @AfterEach
    void stopReplica() throws InterruptedException {
        if (replica != null) {
            replica.destroyForcibly().waitFor();
            database.close();
        }
    }

    @ParameterizedTest
    @CsvSource({"12", "60"})
    void backlogOfLargeCompressedEventsPasses(int partitions) throws Exception {
        admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(partitions))).all().get();
        try (var producer = producer("zstd")) {
            for (int i = 0; i < 600; i++) {
                publish(producer, record(i % partitions, "e" + i, "x".repeat(800_000)));
            }
        }
        run(400);
        await(() -> appliedIds().size() == 600);
        assertThat(log()).doesNotContain("OutOfMemoryError");
    }

    @Test
    void recordsWithManyHeadersPass() throws Exception {
        try (var producer = producer("none")) {
            for (int i = 0; i < 1200; i++) {
                var record = record(i % 2, "e" + i, "slow");
                for (int header = 0; header < 5000; header++) {
                    record.headers().add("h" + header, new byte[0]);
                }
                publish(producer, record);
            }
        }
        run(128);
        await(() -> appliedIds().size() >= 40);
        assertThat(log()).doesNotContain("OutOfMemoryError");
    }

    /** The record can be unpacked, but not copied. */
    @ParameterizedTest
    @CsvSource({"zstd, 55, classic", "zstd, 55, consumer"})
    void unreadableRecordStopsOnlyItsPartitionUntilItIsSkipped(String codec, int megabytes, String protocol)
            throws Exception {
        try (var producer = producer(codec)) {
            publish(producer, record(0, "before", "a"));
            publish(producer, record(0, "huge", "x".repeat(megabytes << 20)));
            publish(producer, record(0, "huge too", "x".repeat(megabytes << 20)));
            publish(producer, record(0, "after", "b"));
            publish(producer, record(1, "beside", "c"));
        }
        String[] settings = {"spring.kafka.consumer.properties.group.protocol=" + protocol};
        run(128, settings);
        await(() -> log().contains("cannot read the record at offset 1 of " + topic + "-0"));
        send(1, "later");
        await(() -> committed(0) == 1 && committed(1) == 3);
        assertThat(appliedIds()).containsExactlyInAnyOrder("before", "beside", "id" + "later".hashCode());

        replica.destroy();
        replica.waitFor();
        resetOffset(0, 3);
        run(128, settings);
        await(() -> appliedIds().contains("after"));
        assertThat(log()).doesNotContain("cannot read", "did not hand");
    }

    @ParameterizedTest
    @CsvSource({"gzip, classic", "zstd, consumer"})
    void batchThatCannotBeUnpackedLosesNothing(String codec, String protocol) throws Exception {
        try (var producer = producer(codec)) {
            publish(producer, record(0, "before", "a"));
            publish(producer, record(0, "huge", "x".repeat(140 << 20)));
            publish(producer, record(0, "after", "b"));
        }
        String setting = "spring.kafka.consumer.properties.group.protocol=" + protocol;
        run(128, setting);
        await(() -> log().split("raise the heap's size").length > 2);
        assertThat(appliedIds()).doesNotContain("after");

        replica.destroy();
        replica.waitFor();
        run(2000, setting);
        await(() -> appliedIds().containsAll(List.of("before", "after")));
        assertThat(committed(0)).isLessThan(2);
    }

    @Test
    void deadLetterIsCompressedOrItsLimitIsNamed() throws Exception {
        try (var producer = producer("gzip")) {
            publish(producer, new ProducerRecord<>(topic, 0, null, new byte[20 << 20]));
            publish(producer, new ProducerRecord<>(topic, 1, null, new byte[33 << 20]));
        }
        run(400);
        await(() -> committed(0) == 1 && log().contains("a dead letter may have 32 MiB"));
        assertThat(log()).contains(topic + "-1@0");
    }

    @Test
    void eventThatKillsTheProcessIsNamedAtTheNextStart() throws Exception {
        send(0, "good", "fatal");
        run(128);
        await(() -> !replica.isAlive());
        assertThat(log()).doesNotContain("did not hand");
        run(128);
        await(() -> !replica.isAlive());
        assertThat(log()).containsOnlyOnce("did not hand")
                .contains("running the handler of event id" + "fatal".hashCode() + " at " + topic + "-0@1");
    }

    private void run(int heapMegabytes, String... properties) throws IOException {
        database = database != null ? database : Servers.create(Database.POSTGRES);
        var process = new ProcessBuilder(Path.of(System.getProperty("java.home"), "bin", "java").toString(),
                "-Xmx" + heapMegabytes + "m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1",
                "-cp", System.getProperty("java.class.path"), Replica.class.getName(),
                "spring.datasource.url=" + database.jdbcUrl(), "postrider.initialize-schema=always",
                "spring.kafka.bootstrap-servers=" + brokers, "postrider.group=" + topic, "postrider.topics=" + topic,
                "spring.kafka.listener.auto-startup=false");
        process.command().addAll(List.of(properties));
        replica = process.redirectErrorStream(true).redirectOutput(directory.resolve("log").toFile()).start();
        await(() -> log().contains("this member of the group"));
    }

    private String log() throws IOException {
        return Files.readString(directory.resolve("log"));
    }

    private List<String> appliedIds() {
        return database.jdbc().queryForList("SELECT event_id FROM inbox_events", String.class);
    }

    private KafkaProducer<byte[], byte[]> producer(String codec) {
        return new KafkaProducer<>(Map.of("bootstrap.servers", brokers, "compression.type", codec, "linger.ms", 0,
                "max.request.size", 150 << 20, "buffer.memory", 150 << 20),
                new ByteArraySerializer(), new ByteArraySerializer());
    }

    private ProducerRecord<byte[], byte[]> record(int partition, String id, String text) {
        var record = new ProducerRecord<>(topic, partition, id.getBytes(UTF_8), ('"' + text + '"').getBytes(UTF_8));
        record.headers().add("event_id", id.getBytes(UTF_8)).add("event_type", "Scripted".getBytes(UTF_8));
        return record;
    }

    private static void publish(KafkaProducer<byte[], byte[]> producer, ProducerRecord<byte[], byte[]> record) {
        assertThat(producer.send(record)).succeedsWithin(Duration.ofSeconds(60));
    }
}
