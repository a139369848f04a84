package example.shop;

import io.github.postrider.spring.EventHandler.Event;
import io.github.postrider.spring.Outbox;
import io.github.postrider.spring.PostriderHandler;
import java.math.BigDecimal;
import java.time.Instant;
import java.time.OffsetDateTime;
import java.time.temporal.ChronoUnit;
import java.util.HexFormat;
import java.util.Optional;
import org.springframework.boot.context.event.ApplicationReadyEvent;
import org.springframework.context.annotation.Profile;
import org.springframework.context.event.EventListener;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.stereotype.Component;
import org.springframework.transaction.annotation.Transactional;

/** Writes one value of each awkward kind, and then describes in the table received every event that it gets. */
@Component
@Profile("trip")
class Trip {
    record Empty() {}

    record Card(String holder, BigDecimal limit) {}

    record Values(String id, BigDecimal amount, long large, OffsetDateTime time, byte[] bytes, String nothing,
            Empty empty, Card card) {}

    private final Outbox outbox;
    private final JdbcTemplate jdbc;

    Trip(Outbox outbox, JdbcTemplate jdbc) {
        this.outbox = outbox;
        this.jdbc = jdbc;
    }

    @EventListener(ApplicationReadyEvent.class)
    @Transactional
    public void write() {
        outbox.write("Trip", "spring", "Values", new Values("茶 é😀\"\\<&>", new BigDecimal("99999999999999.99"),
                Long.MAX_VALUE, OffsetDateTime.parse("2027-03-01T09:30:00.123456+05:30"), new byte[] {0, -5, -1}, null,
                new Empty(), new Card("hush-张伟", new BigDecimal("19.90"))));
        outbox.write("Trip", "spring-tombstone", "Values", null);
    }

    @PostriderHandler("Values")
    public void receive(Event<Optional<Values>> event) {
        String line = event.payload().map(v -> "%s|%s|%d|%d|%s|%b|%b|%s|%s".formatted(v.id(), v.amount(), v.large(),
                ChronoUnit.MICROS.between(Instant.EPOCH, v.time()), HexFormat.of().formatHex(v.bytes()),
                v.nothing() == null, v.empty() != null, v.card().holder(), v.card().limit())).orElse("tombstone");
        jdbc.update("INSERT INTO received VALUES ('spring', ?, ?)", event.id(), line);
    }
}
