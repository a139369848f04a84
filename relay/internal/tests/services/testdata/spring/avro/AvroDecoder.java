package example.shop;

import io.apicurio.registry.serde.avro.AvroKafkaDeserializer;
import io.github.postrider.spring.EventDecoder;
import java.lang.reflect.Type;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.serialization.Deserializer;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.stereotype.Component;

@Component
class AvroDecoder implements EventDecoder {
    private final Deserializer<Object> avro = new AvroKafkaDeserializer<>();

    AvroDecoder(@Value("${registry.url}") String url) {
        avro.configure(Map.of("apicurio.registry.url", url, "apicurio.registry.as-confluent", true,
                "apicurio.registry.use-id", "contentId"), false);
    }

    @Override
    public Object decode(ConsumerRecord<byte[], byte[]> record, Type payloadType) {
        byte[] value = record.value();
        // Avro begins with a zero byte and a schema's id.
        return value != null && value.length > 0 && value[0] == 0 ? avro.deserialize(record.topic(), value) : value;
    }
}
