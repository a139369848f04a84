package example.postrider;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.springframework.boot.kafka.autoconfigure.KafkaConfigBuilder;
import org.springframework.boot.kafka.autoconfigure.KafkaConnectionDetails;
import org.springframework.boot.kafka.autoconfigure.KafkaProperties;

/** Copies {@code spring.kafka.*}, and overrides the settings on which safety depends. */
record KafkaSettings(KafkaProperties properties, KafkaConnectionDetails connection) {
    Map<String, Object> consumer() {
        var config = copy(KafkaConfigBuilder.of(properties).consumer());
        // The relay publishes in Kafka transactions, and the aborted ones must stay hidden.
        config.put("isolation.level", "read_committed");
        config.put("auto.offset.reset", "earliest");
        config.put("enable.auto.commit", false);
        config.put("allow.auto.create.topics", false);
        config.put("key.deserializer", ByteArrayDeserializer.class);
        config.put("value.deserializer", ByteArrayDeserializer.class);
        // Under the newer group protocol, the broker sets the timeout and the client refuses one.
        if (!"consumer".equalsIgnoreCase(String.valueOf(config.get("group.protocol")))) {
            config.putIfAbsent("session.timeout.ms", 10_000);
        }
        return config;
    }

    Map<String, Object> producer() {
        var config = copy(KafkaConfigBuilder.of(properties).producer());
        // A dead letter is an exact copy, in the partition that its key hashes to.
        List.of("transactional.id", "interceptor.classes", "partitioner.class", "partitioner.ignore.keys")
                .forEach(config::remove);
        config.put("key.serializer", ByteArraySerializer.class);
        config.put("value.serializer", ByteArraySerializer.class);
        config.put("acks", "all");
        config.put("max.request.size", 32 << 20);
        config.put("buffer.memory", 32 << 20);
        // Sending blocks the consumer's thread, and with it the other partitions.
        config.put("max.block.ms", DeadLetters.WAIT_MILLIS);
        config.put("linger.ms", 0);
        return config;
    }

    Map<String, Object> admin() {
        return copy(KafkaConfigBuilder.of(properties).admin());
    }

    private Map<String, Object> copy(KafkaConfigBuilder.ConfigBuilder builder) {
        var config = new HashMap<>(builder.withConnectionDetails(connection).build());
        // Two clients with the same id would compete for the names of their metrics.
        config.computeIfPresent("client.id", (key, id) -> id + "-postrider");
        return config;
    }
}
