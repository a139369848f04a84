package io.github.postrider.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalStateException;

import io.github.postrider.spring.EventHandler.Event;
import java.io.IOException;
import java.lang.reflect.Type;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicBoolean;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.context.event.EventListener;

@Tag("wide")
class ForeignTopicsTest extends OnKafka {
    record Line(String text) {}

    static class Csv implements EventDecoder {
        final List<Event<Line>> events = new CopyOnWriteArrayList<>();
        final List<String> dead = new CopyOnWriteArrayList<>();
        private final AtomicBoolean registryIsUp = new AtomicBoolean();

        @Override
        public String id(ConsumerRecord<byte[], byte[]> record) {
            return new String(record.headers().lastHeader("message-id").value(), UTF_8);
        }

        @Override
        public String type(ConsumerRecord<byte[], byte[]> record) {
            return new String(record.value(), UTF_8).split(",")[0];
        }

        @Override
        public Object decode(ConsumerRecord<byte[], byte[]> record, Type payloadType) throws IOException {
            if (!registryIsUp.getAndSet(true)) {
                throw new IOException("the registry is down");
            }
            return new Line(new String(record.value(), UTF_8).split(",")[1]);
        }

        @PostriderHandler("Line")
        void on(Event<Line> event) {
            events.add(event);
        }

        @EventListener
        void on(DeadLetterEvent letter) {
            dead.add(letter.error().getClass().getSimpleName());
        }
    }

    /** Writes while the application starts, before its consumer does. */
    static class Early {
        static Runnable send;

        Early() {
            send.run();
        }
    }

    private void produce(String key, String value, String messageId) throws Exception {
        var settings = Map.<String, Object>of("bootstrap.servers", brokers);
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            var record = new ProducerRecord<>(topic, 1, 1_800_000L, key, value);
            if (messageId != null) {
                record.headers().add("message-id", messageId.getBytes(UTF_8));
            }
            producer.send(record).get();
        }
    }

    @Test
    void aDecoderSuppliesTheIdTheTypeAndThePayloadAndAStarSkipsOtherTypes(CapturedOutput output) throws Exception {
        produce("bad", "Line,no id", null);
        produce("k", "Third,a", "m0");
        produce("k", "Third,b", "m1");
        produce("k", "Line,tea", "m2");
        produce("k", "Line,again", "m2");
        start(List.of(Csv.class), "postrider.ignored-types=*");
        await(() -> committed(1) == 5);

        var csv = service.bean(Csv.class);
        assertThat(csv.events).singleElement().usingRecursiveComparison().ignoringFields("record").isEqualTo(
                new Event<>("m2", new Line("tea"), null, "Line", topic, 1, 3, Instant.ofEpochSecond(1800), 2));
        assertThat(csv.dead).containsExactly("NullPointerException");
        assertThat(output.getOut()).containsOnlyOnce("the type Third has no handler");
    }

    @Test
    void latestSkipsOnlyWhatANewGroupFinds() throws Exception {
        send(0, "old");
        send(1, "older");
        Early.send = () -> send(1, "first");
        start(List.of(Early.class), "postrider.start=latest", "spring.kafka.consumer.auto-offset-reset=latest");
        await(() -> applied.contains("first"));

        consumer.stop();
        admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(3))).all().get();
        send(0, "meanwhile");
        send(2, "in a new partition");
        consumer.start();
        await(() -> applied.size() >= 3);

        consumer.stop();
        admin.deleteConsumerGroups(List.of(topic)).all().get();
        send(0, "after the offsets expired");
        consumer.start();
        await(() -> applied.size() >= 4);
        assertThat(applied)
                .containsExactlyInAnyOrder("first", "meanwhile", "in a new partition", "after the offsets expired");
    }

    @Test
    void kafkasOwnSettingForTheStartIsRefusedUnlessTheStartersIsSet() {
        send(0, "old");
        String latest = "spring.kafka.consumer.auto-offset-reset=latest";
        assertThatIllegalStateException().isThrownBy(() -> start(List.of(), latest))
                .withMessageContaining("postrider.start=latest");
        service.close();
        start(List.of(), latest, "postrider.start=earliest");
        await(() -> applied.contains("old"));
    }
}
