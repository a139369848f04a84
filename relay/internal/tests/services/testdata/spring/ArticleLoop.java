package example.shop;

import static java.nio.charset.StandardCharsets.UTF_8;

import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.context.annotation.Profile;
import org.springframework.core.env.Environment;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.support.Acknowledgment;
import org.springframework.stereotype.Component;
import org.springframework.transaction.annotation.Transactional;
import tools.jackson.databind.json.JsonMapper;

/**
 * The usual hand-written idempotent listener, as a baseline for speed. Run it with
 * {@code --spring.profiles.active=article --spring.kafka.listener.auto-startup=false}. The second argument keeps the
 * example's consumer from starting. It has Boot's defaults, except that it acknowledges manually and reads a backlog.
 */
@Component
@Profile("article")
class ArticleLoop {
    private final Handler handler;
    private final JsonMapper json;

    ArticleLoop(Handler handler, JsonMapper json, @Value("${spring.kafka.listener.auto-startup:true}") boolean both) {
        if (both) {
            throw new IllegalStateException("two consumers would run; pass --spring.kafka.listener.auto-startup=false");
        }
        this.handler = handler;
        this.json = json;
    }

    @KafkaListener(topics = "${postrider.topics}", groupId = "${postrider.group}", autoStartup = "true",
            ackMode = "MANUAL", concurrency = "1", properties = "auto.offset.reset=earliest")
    void on(ConsumerRecord<String, String> record, Acknowledgment acknowledgment) {
        String id = new String(record.headers().lastHeader("event_id").value(), UTF_8);
        handler.handle(id, json.readValue(record.value(), Order.class));
        acknowledgment.acknowledge();
    }

    @Component
    @Profile("article")
    static class Handler {
        private final JdbcTemplate jdbc;
        private final CustomerTotals totals;
        private final String group;
        private final String tryInsert;

        Handler(JdbcTemplate jdbc, CustomerTotals totals, Environment environment) {
            this.jdbc = jdbc;
            this.totals = totals;
            group = environment.getRequiredProperty("postrider.group");
            boolean postgres = environment.matchesProfiles("postgresql");
            jdbc.execute("""
                    CREATE TABLE IF NOT EXISTS consumed_event (
                        id %s PRIMARY KEY,
                        event_id VARCHAR(64) NOT NULL,
                        consumer_name VARCHAR(128) NOT NULL,
                        consumed_at %s NOT NULL,
                        UNIQUE (event_id, consumer_name))"""
                    .formatted(postgres ? "BIGSERIAL" : "BIGINT AUTO_INCREMENT", postgres ? "TIMESTAMP" : "DATETIME"));
            String row = "INTO consumed_event (event_id, consumer_name, consumed_at) VALUES (?, ?, now())";
            tryInsert = postgres ? "INSERT " + row + " ON CONFLICT DO NOTHING" : "INSERT IGNORE " + row;
        }

        @Transactional
        public void handle(String id, Order order) {
            if (jdbc.update(tryInsert, id, group) == 1) {
                totals.add(order);
            }
        }
    }
}
