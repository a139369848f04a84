package example.shop;

import io.github.postrider.spring.EventHandler.Event;
import io.github.postrider.spring.PostriderHandler;
import org.apache.avro.generic.GenericRecord;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.stereotype.Component;

@Component
record AvroHandler(JdbcTemplate jdbc) {
    @PostriderHandler("Paid")
    void receive(Event<GenericRecord> event) {
        jdbc.update("INSERT INTO received VALUES ('spring', ?, ?)", event.id(),
                event.payload().get("cents") + "|" + event.payload().get("card"));
    }
}
