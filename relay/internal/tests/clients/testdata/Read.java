import java.io.StringReader;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

public class Read {
    public static void main(String[] args) throws Exception {
        var properties = new Properties();
        properties.put("bootstrap.servers", args[1]);
        properties.put("group.id", args[3]);
        properties.put("auto.offset.reset", "earliest");
        if (args[4].equals("committed")) {
            properties.load(new StringReader("isolation.level=read_committed"));
        }
        try (var consumer = new KafkaConsumer<>(properties, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.subscribe(List.of(args[2]));
            while (true) {
                for (var record : consumer.poll(Duration.ofSeconds(1))) {
                    var headers = record.headers();
                    var id = headers.toArray().length == 0 ? "-" : new String(headers.lastHeader("event_id").value());
                    System.out.println(id);
                    if (id.equals("end")) {
                        return;
                    }
                }
            }
        }
    }
}
