package io.github.postrider.spring.internal.outbox;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.postrider.spring.OutboxEvent;
import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.json.Json;
import io.github.postrider.spring.internal.base.tracing.Tracing;
import io.github.postrider.spring.internal.schema.OutboxTable;
import java.sql.Types;
import java.time.Instant;
import java.time.OffsetDateTime;
import java.time.ZoneId;
import java.time.ZonedDateTime;
import java.util.Calendar;
import java.util.Date;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.StringJoiner;
import java.util.UUID;
import java.util.function.Function;
import org.springframework.jdbc.core.SqlParameterValue;
import org.springframework.util.Assert;

/** An event's row. All values are checked first, because on PostgreSQL a failed statement ends the transaction. */
public final class OutboxRow {
    /** A column's value that the database computes from one parameter. */
    record Computed(String sql, Object parameter) {}

    private final OutboxTable table;
    private final Map<String, Object> values = new LinkedHashMap<>();
    private boolean derived;

    /** The follow-ups are null outside a handler. */
    public OutboxRow(OutboxEvent event, OutboxTable table, ZoneId zone, Json json, Tracing tracing,
            Function<OutboxEvent, UUID> followUps) {
        derived = followUps != null && !event.columns().containsKey("event_id");
        this.table = table;
        var columns = new LinkedHashMap<String, Object>();
        columns.put("event_id", derived ? followUps.apply(event) : UUID.randomUUID());
        columns.put("payload", Payloads.valueOf(event.payload(), table, json));
        columns.putAll(event.columns());
        columns.compute("headers", (name, given) -> Fields.headers(given, event.headers(), table, json, tracing));
        columns.forEach((name, value) -> values.put(name, value instanceof Map ? json.text(value) : convert(value)));
        if (event.notBefore() != null) {
            Assert.isTrue(!columns.containsKey("next_retry_at"),
                    "notBefore and next_retry_at fill the same column; set only notBefore");
            Schedule.dueValue(event.notBefore(), zone, table).ifPresent(due -> values.put("next_retry_at", due));
        }
        Fields.checkNames(values, table);
    }

    public String id() {
        return values.get("event_id").toString();
    }

    boolean hasDerivedId() {
        return derived;
    }

    void drawId() {
        derived = false;
        values.put("event_id", UUID.randomUUID().toString());
    }

    Object idParameter() {
        return parameter("event_id", id());
    }

    /** Returns bytes, a text, or null. */
    Object payload() {
        return values.get("payload");
    }

    Set<String> columns() {
        return values.keySet();
    }

    /** Returns about as many bytes as its values take. */
    long size() {
        long size = 0;
        for (Object value : values.values()) {
            size += value instanceof byte[] bytes ? bytes.length : value instanceof String text ? text.length() : 0;
        }
        return size;
    }

    /** Returns its part of VALUES for these columns, and adds the parameters of that. */
    String marks(Set<String> columns, List<Object> parameters) {
        var marks = new StringJoiner(", ", "(", ")");
        for (String column : columns) {
            Object value = values.get(column);
            if (value == null && !values.containsKey(column)) {
                marks.add("DEFAULT");
            } else {
                marks.add(value instanceof Computed computed ? computed.sql() : "?");
                parameters.add(parameter(column, value));
            }
        }
        return marks.toString();
    }

    private Object convert(Object value) {
        if (value instanceof UUID) {
            return value.toString();
        }
        // The times of another table may be local ones, so only an Instant is converted there.
        Object time = table.own() ? asInstant(value) : value;
        return time instanceof Instant instant ? table.database().inUtc(instant) : value;
    }

    private static Object asInstant(Object value) {
        if (value instanceof OffsetDateTime time) {
            return time.toInstant();
        } else if (value instanceof ZonedDateTime time) {
            return time.toInstant();
        } else if (value instanceof Calendar time) {
            return time.toInstant();
        } else if (value instanceof Date time && !(value instanceof java.sql.Date)) {
            return time.toInstant();
        }
        return value;
    }

    private Object parameter(String column, Object value) {
        Object plain = value instanceof Computed computed ? computed.parameter() : value;
        if (plain instanceof String text) {
            if (table.database() == Database.POSTGRES) {
                // PostgreSQL converts an untyped string to the column's type, such as jsonb or uuid.
                return new SqlParameterValue(Types.OTHER, text);
            }
            if (table.database() == Database.H2 && table.type(column).equals("json")) {
                // H2 would store a string as a JSON string.
                return text.getBytes(UTF_8);
            }
        }
        return plain;
    }
}
