package example.shop;

import static java.nio.charset.StandardCharsets.UTF_8;

import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.context.annotation.Profile;
import org.springframework.core.env.Environment;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.stereotype.Component;
import org.springframework.transaction.annotation.Transactional;
import tools.jackson.databind.json.JsonMapper;

/**
 * A plain idempotent listener, as a baseline for speed. Run it with {@code --spring.profiles.active=loop}, and keep the
 * example's consumer from starting with {@code --spring.kafka.listener.auto-startup=false}.
 */
@Component
@Profile("loop")
class Loop {
    private final JdbcTemplate jdbc;
    private final CustomerTotals totals;
    private final JsonMapper json;
    private final String group;
    private final String claim;

    Loop(JdbcTemplate jdbc, CustomerTotals totals, JsonMapper json, Environment environment) {
        this.jdbc = jdbc;
        this.totals = totals;
        this.json = json;
        group = environment.getRequiredProperty("postrider.group");
        String row = "INTO inbox_events (consumer_group, event_id) VALUES (?, ?)";
        boolean postgres = environment.matchesProfiles("postgresql");
        claim = postgres ? "INSERT " + row + " ON CONFLICT DO NOTHING" : "INSERT IGNORE " + row;
    }

    @Transactional
    @KafkaListener(topics = "${postrider.topics}", groupId = "${postrider.group}", autoStartup = "true",
            concurrency = "1", properties = "auto.offset.reset=earliest")
    public void on(ConsumerRecord<String, String> record) {
        if (jdbc.update(claim, group, new String(record.headers().lastHeader("event_id").value(), UTF_8)) == 1) {
            totals.add(json.readValue(record.value(), Order.class));
        }
    }
}
