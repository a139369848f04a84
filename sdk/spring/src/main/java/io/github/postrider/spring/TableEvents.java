package io.github.postrider.spring;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.json.Json;
import io.github.postrider.spring.internal.base.transaction.DatabaseTransaction;
import io.github.postrider.spring.internal.inbox.Groups;
import io.github.postrider.spring.internal.inbox.Handlers;
import io.github.postrider.spring.test.TestEvents;
import io.github.postrider.spring.test.TestEvents.Written;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.time.Instant;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.springframework.boot.json.JsonParserFactory;
import org.springframework.boot.json.JsonWriter;
import org.springframework.context.ApplicationContext;
import org.springframework.jdbc.core.ConnectionCallback;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.util.Assert;

/** Reads a test's events from the outbox table. It needs no Kafka client until there is a handler. */
final class TableEvents implements TestEvents {
    record Row(Written event, String aggregateType, String aggregateId, String topic) {}

    private static final int MAX_ROUNDS = 100;
    private static final String UNAPPLIED =
            " AND NOT EXISTS (SELECT 1 FROM %sinbox_events i WHERE i.consumer_group = ? AND i.event_id = o.event_id)";

    private final DataSource dataSource;
    private final JdbcTemplate jdbc;
    private final Groups groups;
    private final ApplicationContext context;

    TableEvents(DataSource dataSource, Groups groups, ApplicationContext context) {
        this.dataSource = dataSource;
        this.jdbc = new JdbcTemplate(dataSource);
        this.groups = groups;
        this.context = context;
    }

    @Override
    public List<Written> written() {
        return rows("1 = 1", "id").stream().map(Row::event).toList();
    }

    @Override
    public <T> List<T> written(String type, Class<T> payloadType) {
        var payloads = new ArrayList<T>();
        for (Row row : rows("event_type = ?", "id", type)) {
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
        return drain(toAllGroups(), 0);
    }

    @Override
    public int deliver(String group) {
        Handlers handlers = groups.find(group).orElse(groups.topLevel());
        Assert.isTrue(!handlers.types().isEmpty() || groups.inUse().isEmpty() || groups.find(group).isPresent(),
                () -> "the application has no group " + group);
        return drain(List.of(new TestDelivery(dataSource, handlers, context, group)), 0);
    }

    @Override
    public int deliverUntil(Instant time) {
        List<TestDelivery> deliveries = toAllGroups();
        int applied = drain(deliveries, 0);
        // The writer rounds a due time up.
        Object limit = database().inUtc(time.plusNanos(999).truncatedTo(ChronoUnit.MICROS));
        String due = "next_retry_at <= " + (database() == Database.POSTGRES ? "CAST(? AS timestamptz)" : "?");
        for (Row listed : rows(due, "next_retry_at, id", limit)) {
            long newest = jdbc.queryForObject(
                    "SELECT COALESCE(MAX(id), 0) FROM " + prefix() + "outbox_events", Long.class);
            // An earlier handler may have canceled or moved it.
            int more = apply(deliveries, due + " AND event_id = ?", limit, listed.event().id());
            applied += more == 0 ? 0 : more + drain(deliveries, newest);
        }
        return applied + drain(deliveries, 0); // A handler may have made an older event due.
    }

    private List<TestDelivery> toAllGroups() {
        return groups.inUse().stream().map(handlers -> new TestDelivery(
                dataSource, handlers, context, Objects.requireNonNullElse(handlers.settings.group(), "test"))).toList();
    }

    private int drain(List<TestDelivery> deliveries, long after) {
        String now = switch (database()) {
            case POSTGRES -> "clock_timestamp()";
            case MYSQL, MARIADB -> "UTC_TIMESTAMP(6)";
            // H2's own clock stands still during a transaction.
            case H2 -> "TIMESTAMP WITH TIME ZONE '" + Instant.now() + "'";
        };
        int applied = 0;
        for (int round = 0; round < MAX_ROUNDS; round++) {
            int more = apply(deliveries,
                    "id > ? AND (status <> 'NEW' OR next_retry_at IS NULL OR next_retry_at <= " + now + ")", after);
            if (more == 0) {
                return applied;
            }
            applied += more;
        }
        throw new IllegalStateException(
                "the handlers still write events for each other after " + MAX_ROUNDS + " rounds; end that cycle");
    }

    private int apply(List<TestDelivery> deliveries, String condition, Object... parameters) {
        int applied = 0;
        for (TestDelivery delivery : deliveries) {
            Object[] withGroup = Stream.concat(Stream.of(parameters), Stream.of(delivery.group())).toArray();
            for (Row row : rows(condition + UNAPPLIED.formatted(prefix()), "id", withGroup)) {
                if (delivery.handlers().types().contains(row.event().type()) && delivery.apply(row)) {
                    applied++;
                }
            }
        }
        return applied;
    }

    private List<Row> rows(String condition, String order, Object... parameters) {
        // An entity listener's events are inserted by a flush.
        DatabaseTransaction.find(dataSource).ifPresent(DatabaseTransaction::flushChanges);
        String query = "SELECT event_id, event_type, aggregate_type, aggregate_id, topic, message_key, headers, "
                + "payload FROM " + prefix() + "outbox_events o WHERE " + condition + " ORDER BY " + order;
        return jdbc.query(query, TableEvents::row, parameters);
    }

    private String prefix() {
        return database().prefix(groups.topLevel().settings.schema().configured);
    }

    private Database database() {
        return jdbc.execute((ConnectionCallback<Database>) Database::of);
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
