package example.postrider;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.sql.SQLException;
import java.sql.Types;
import java.time.Instant;
import java.time.LocalDateTime;
import java.time.ZoneOffset;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.UUID;
import javax.sql.DataSource;
import org.springframework.jdbc.CannotGetJdbcConnectionException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.core.SqlParameterValue;
import org.springframework.util.Assert;
import tools.jackson.databind.json.JsonMapper;

/**
 * Writes events in the caller's transaction, and throws if there is none. The relay publishes them after the commit.
 *
 * <p>Change or lock the aggregate's row first, and with JPA also flush. The row lock keeps its events in commit order.
 */
public class Outbox {
    private final JdbcTemplate jdbc;
    private final JsonMapper json;
    private final String table;
    private volatile Boolean byteaPayload;

    public Outbox(DataSource dataSource, JsonMapper json, String table) {
        this.jdbc = new JdbcTemplate(dataSource);
        this.json = json;
        this.table = identifier(table);
    }

    /** Returns a writer for another table. Keep it in a field, because it caches the payload column's type. */
    public Outbox withTable(String table) {
        return new Outbox(jdbc.getDataSource(), json, table);
    }

    /** Writes the payload as JSON, or a tombstone if it is null, and returns the event id. */
    public String write(String aggregateType, String aggregateId, String eventType, Object payload) {
        return write(aggregateType, aggregateId, eventType, payload, Map.of());
    }

    /**
     * Also sets further columns, such as {@code topic}, {@code headers} or an {@code event_id} of your own. A Map is
     * written as JSON, and an Instant in UTC.
     */
    public String write(
            String aggregateType, String aggregateId, String eventType, Object payload, Map<String, ?> columns) {
        boolean postgres = requireTransaction().postgres();
        var row = new LinkedHashMap<String, Object>();
        row.put("event_id", UUID.randomUUID().toString());
        row.put("aggregate_type", aggregateType);
        row.put("aggregate_id", aggregateId);
        row.put("event_type", eventType);
        row.put("payload", payload == null ? null : encode(payload, postgres));
        columns.forEach((name, value) -> row.put(identifier(name), value));

        String sql = "INSERT INTO %s (%s) VALUES (%s)".formatted(
                table, String.join(", ", row.keySet()), String.join(", ", Collections.nCopies(row.size(), "?")));
        jdbc.update(sql, row.values().stream().map(value -> parameter(value, postgres)).toArray());
        return row.get("event_id").toString();
    }

    private CurrentTransaction requireTransaction() {
        try {
            return CurrentTransaction.on(jdbc.getDataSource());
        } catch (SQLException e) {
            throw new CannotGetJdbcConnectionException("the transaction's connection is unusable", e);
        }
    }

    /** Every type of column takes a string, except that PostgreSQL's bytea would interpret its backslashes. */
    private Object encode(Object payload, boolean postgres) {
        if (postgres && byteaPayload == null) {
            // Asking the row type needs no SELECT privilege on the table.
            String sql = "SELECT pg_typeof((NULL::" + table + ").payload) = 'bytea'::regtype";
            byteaPayload = jdbc.queryForObject(sql, Boolean.class);
        }
        String text = json.writeValueAsString(payload);
        return postgres && byteaPayload ? text.getBytes(UTF_8) : text;
    }

    private Object parameter(Object value, boolean postgres) {
        if (value instanceof Map) {
            value = json.writeValueAsString(value);
        } else if (value instanceof UUID) {
            value = value.toString();
        } else if (value instanceof Instant time) {
            value = postgres ? time.toString() : LocalDateTime.ofInstant(time, ZoneOffset.UTC);
        }
        // PostgreSQL converts an untyped string to the column's type, such as jsonb or uuid.
        return postgres && value instanceof String ? new SqlParameterValue(Types.OTHER, value) : value;
    }

    private static String identifier(String name) {
        Assert.isTrue(name.matches("\\w+(\\.\\w+)?"), "a table or column name may have only letters, digits and '_'");
        return name;
    }
}
