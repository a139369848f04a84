package io.github.postrider.spring;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.time.Instant;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.header.Headers;
import org.apache.kafka.common.header.internals.RecordHeaders;
import org.springframework.kafka.core.DefaultKafkaProducerFactory;
import org.springframework.kafka.core.KafkaTemplate;

/** Writes dead letters in the format that {@code postrider deadletters} and the console read. */
final class DeadLetters {
    /** How long a write may block a worker. After that, only the record's partition waits. */
    static final int WAIT_MILLIS = 2000;

    private final PostriderProperties properties;
    private final KafkaTemplate<byte[], byte[]> template;

    DeadLetters(PostriderProperties properties, KafkaSettings kafka) {
        this.properties = properties;
        template = new KafkaTemplate<>(new DefaultKafkaProducerFactory<>(kafka.producer()));
        // The default listener logs the payload of a failed send.
        template.setProducerListener(null);
    }

    CompletableFuture<?> send(Delivery delivery, Failure failure) {
        var record = delivery.record;
        var headers = new RecordHeaders(record.headers().toArray());
        set(headers, "postrider_dead_group", properties.group());
        setPosition(headers, delivery, "postrider_dead_topic", record.topic());
        setPosition(headers, delivery, "postrider_dead_partition", record.partition());
        setPosition(headers, delivery, "postrider_dead_offset", record.offset());
        set(headers, "postrider_dead_class", failure.kind.deadLetterClass);
        set(headers, "postrider_dead_reason", truncate(failure.reason(), 1024));
        set(headers, "postrider_dead_event_id", delivery.id);
        set(headers, "postrider_dead_attempts", delivery.attempts);
        set(headers, "postrider_dead_last", Instant.now());
        // Without this, a replay would look new and pass the inbox's horizon.
        set(headers, "postrider_origin_time", delivery.originTime());
        // Only the Go consumer writes these, and they would be wrong for this failure.
        headers.remove("postrider_dead_first").remove("postrider_origin_unapplied");
        return template.send(new ProducerRecord<>(properties.deadTopic(), null, record.key(), record.value(), headers));
    }

    void close() {
        template.getProducerFactory().reset();
    }

    /** A replayed record that fails again keeps its original position. */
    private static void setPosition(Headers headers, Delivery delivery, String name, Object current) {
        String original = delivery.replayed ? delivery.header(name) : null;
        set(headers, name, original == null ? current : original);
    }

    private static void set(Headers headers, String name, Object value) {
        headers.remove(name);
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
