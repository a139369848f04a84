import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** Takes the broker, a group and a topic to create. */
public class Copy {
    public static void main(String[] args) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", args[0], "group.id", args[1],
                "auto.offset.reset", "earliest", "isolation.level", "read_committed");
        try (var admin = Admin.create(settings);
                var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
                var producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer())) {
            admin.createTopics(List.of(new NewTopic(args[2], 5, (short) 1))).all().get();
            admin.describeTopics(List.of(args[2])).allTopicNames().get();
            admin.describeCluster().clusterId().get();
            consumer.subscribe(List.of("Order-events"));
            for (int read = 0; read < 3; ) {
                for (var event : consumer.poll(Duration.ofSeconds(1))) {
                    for (String topic : List.of(args[2], args[1] + "-auto")) {
                        producer.send(new ProducerRecord<>(topic, event.key(), event.headers().lastHeader("event_id").value())).get();
                    }
                    read++;
                }
            }
            consumer.commitSync();
        }
    }
}
