package io.github.postrider.spring;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.postrider.spring.test.TestEvents;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.time.Instant;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import javax.sql.DataSource;
import org.springframework.boot.json.JsonParserFactory;
import org.springframework.boot.json.JsonWriter;
import org.springframework.context.ApplicationContext;
import org.springframework.jdbc.core.ConnectionCallback;
import org.springframework.jdbc.core.JdbcTemplate;

/** Reads a test's events from the outbox table. It needs no Kafka client until there is a handler. */
final class TableEvents implements TestEvents {
    record Row(Written event, String aggregateType, String aggregateId, String topic) {}

    private static final int MAX_ROUNDS = 100;
    private static final String UNAPPLIED = """
            (status <> 'NEW' OR next_retry_at IS NULL OR next_retry_at <= %s) AND NOT EXISTS (SELECT 1 FROM inbox_events
            WHERE consumer_group = ? AND inbox_events.event_id = outbox_events.event_id)""";

    private final DataSource dataSource;
    private final JdbcTemplate jdbc;
    private final PostriderProperties properties;
    private final Handlers handlers;
    private final ApplicationContext context;

    TableEvents(DataSource dataSource, PostriderProperties properties, Handlers handlers, ApplicationContext context) {
        this.dataSource = dataSource;
        this.jdbc = new JdbcTemplate(dataSource);
        this.properties = properties;
        this.handlers = handlers;
        this.context = context;
    }

    @Override
    public List<Written> written() {
        return rows("1 = 1").stream().map(Row::event).toList();
    }

    @Override
    public <T> List<T> written(String type, Class<T> payloadType) {
        var payloads = new ArrayList<T>();
        for (Row row : rows("event_type = ?", type)) {
            byte[] bytes = row.event().payload();
            try {
                Object payload = bytes == null ? null : context.getBean(Json.class).read(bytes, payloadType);
                payloads.add(payloadType.cast(payload));
            } catch (IOException e) {
                throw new UncheckedIOException("the payload is not a " + payloadType.getName(), e);
            }
        }
        return payloads;
    }

    @Override
    public int deliver() {
        return deliver(Objects.requireNonNullElse(properties.group(), "test"));
    }

    @Override
    public int deliver(String group) {
        String now = switch (jdbc.execute((ConnectionCallback<Database>) Database::of)) {
            case POSTGRES -> "clock_timestamp()";
            case MYSQL, MARIADB -> "UTC_TIMESTAMP(6)";
            // H2's own clock stands still during a transaction.
            case H2 -> "TIMESTAMP WITH TIME ZONE '" + Instant.now() + "'";
        };
        int applied = 0;
        for (int round = 0; round < MAX_ROUNDS; round++) {
            int before = applied;
            for (Row row : rows(UNAPPLIED.formatted(now), group)) {
                if (handlers.types().contains(row.event().type())
                        && new TestDelivery(dataSource, handlers, context, group).apply(row)) {
                    applied++;
                }
            }
            if (applied == before) {
                return applied;
            }
        }
        throw new IllegalStateException(
                "the handlers still write events for each other after " + MAX_ROUNDS + " rounds; end that cycle");
    }

    private List<Row> rows(String condition, Object... parameters) {
        // An entity listener's events are inserted by a flush.
        DatabaseTransaction.find(dataSource).ifPresent(DatabaseTransaction::flushChanges);
        return jdbc.query("SELECT event_id, event_type, aggregate_type, aggregate_id, topic, message_key, headers, "
                + "payload FROM outbox_events WHERE " + condition + " ORDER BY id", TableEvents::row, parameters);
    }

    private static Row row(ResultSet row, int number) throws SQLException {
        String aggregateId = row.getString("aggregate_id");
        var event = new Written(row.getString("event_id"), row.getString("event_type"),
                Objects.requireNonNullElse(row.getString("message_key"), aggregateId),
                headers(row.getString("headers")),
                row.getObject("payload") instanceof String text ? text.getBytes(UTF_8) : row.getBytes("payload"));
        return new Row(event, row.getString("aggregate_type"), aggregateId, row.getString("topic"));
    }

    private static Map<String, String> headers(String json) {
        var headers = new LinkedHashMap<String, String>();
        if (json != null) {
            JsonParserFactory.getJsonParser().parseMap(json).forEach((name, value) -> headers.put(
                    name, value instanceof String text ? text : JsonWriter.standard().writeToString(value)));
        }
        return headers;
    }
}
