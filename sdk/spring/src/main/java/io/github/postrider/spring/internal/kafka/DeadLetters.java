package io.github.postrider.spring.internal.kafka;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.postrider.spring.internal.backlog.Delivery;
import io.github.postrider.spring.internal.base.GroupOptions.OnFailure;
import io.github.postrider.spring.internal.base.GroupSettings;
import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.time.Instant;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.header.Headers;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;

/** Writes dead letters in the format that {@code postrider deadletters} and the console read. */
public final class DeadLetters {
    /** How long a write may block the other dead letters. */
    static final int WAIT_MILLIS = 2000;
    /** The producer applies this limit before it compresses. */
    static final int MAX_BYTES = 32 << 20;
    public static final int REASON_BYTES = 1024;

    private final GroupSettings properties;
    private final KafkaTemplate<byte[], byte[]> template;

    DeadLetters(GroupSettings properties, KafkaSettings kafka) {
        this.properties = properties;
        var producers = new DefaultKafkaProducerFactory<byte[], byte[]>(kafka.producer());
        // The shutdown has already waited for the dead letters that Kafka takes.
        producers.setPhysicalCloseTimeout(1);
        template = new KafkaTemplate<>(producers);
        // The default listener logs the payload of a failed send.
        template.setProducerListener(null);
    }

    CompletableFuture<?> send(Delivery delivery) {
        return template.send(of(properties, delivery));
    }

    /** The commands recognize a consumer that parks keys by the order of the headers. */
    public static ProducerRecord<byte[], byte[]> of(GroupSettings properties, Delivery delivery) {
        var letter = new ProducerRecord<>(properties.deadTopic(), delivery.record.key(), delivery.record.value());
        Headers headers = letter.headers();
        for (var header : delivery.record.headers()) {
            if (!header.key().startsWith("postrider_dead_") && !header.key().startsWith("postrider_origin_")) {
                headers.add(header);
            }
        }
        add(headers, "postrider_dead_group", properties.group());
        add(headers, "postrider_dead_topic", delivery.originTopic);
        add(headers, "postrider_dead_partition", delivery.originPartition());
        add(headers, "postrider_dead_offset", delivery.originOffset());
        add(headers, "postrider_dead_event_id", delivery.parkedId());
        add(headers, "postrider_dead_class", delivery.failure.kind.deadLetterClass);
        add(headers, "postrider_dead_reason", truncate(delivery.reason(delivery.failure), REASON_BYTES));
        add(headers, "postrider_dead_attempts", delivery.attempts);
        add(headers, "postrider_dead_first", delivery.firstFailure);
        add(headers, "postrider_dead_last", Instant.now());
        // Without this, a replay would look new and pass the inbox's horizon.
        add(headers, "postrider_origin_time", delivery.originTime());
        add(headers, "postrider_origin_unapplied", delivery.unapplied ? 1 : null);
        boolean skipped = delivery.superseded || properties.options().onFailure() == OnFailure.SKIP;
        add(headers, "postrider_origin_skipped", skipped ? 1 : null);
        return letter;
    }

    void close() {
        template.getProducerFactory().reset();
    }

    private static void add(Headers headers, String name, Object value) {
        if (value != null) {
            headers.add(name, value.toString().getBytes(UTF_8));
        }
    }

    private static String truncate(String text, int bytes) {
        var characters = CharBuffer.wrap(text);
        UTF_8.newEncoder().encode(characters, ByteBuffer.allocate(bytes), true);
        return text.substring(0, characters.position());
    }
}
