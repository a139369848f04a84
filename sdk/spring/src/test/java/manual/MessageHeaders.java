package manual;

import io.github.postrider.spring.EventDecoder;
import java.nio.charset.StandardCharsets;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.header.Header;
import org.springframework.stereotype.Component;

@Component
class MessageHeaders implements EventDecoder {
    @Override
    public String id(ConsumerRecord<byte[], byte[]> record) {
        String id = header(record, "message-id");
        return id == null ? null : record.topic() + " " + id;
    }

    @Override
    public String type(ConsumerRecord<byte[], byte[]> record) {
        return header(record, "message-type");
    }

    private static String header(ConsumerRecord<byte[], byte[]> record, String name) {
        Header header = record.headers().lastHeader(name);
        return header == null ? null : new String(header.value(), StandardCharsets.UTF_8);
    }
}
