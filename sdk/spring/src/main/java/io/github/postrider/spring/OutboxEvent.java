package io.github.postrider.spring;

import io.github.postrider.spring.internal.schema.OutboxTable;
import java.time.Instant;
import java.util.Arrays;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import org.springframework.util.Assert;

/**
 * Builds an event for {@link Outbox#write(OutboxEvent)}:
 *
 * <pre>{@code
 * outbox.write(OutboxEvent.of("Order", id, "PaymentDue", payload).key("Order-" + id).notBefore(tomorrow));
 * }</pre>
 *
 * Each step changes the event itself. Two events with the same parts are equal, so a test can compare them.
 */
public final class OutboxEvent {
    final Object payload;
    final Map<String, Object> columns = new LinkedHashMap<>();
    final Map<String, String> headers = new LinkedHashMap<>();
    Instant notBefore;

    private OutboxEvent(Object payload) {
        this.payload = payload;
    }

    /**
     * Begins an event.
     *
     * @param aggregateType selects the topic, by default {@code <aggregateType>-events}
     * @param aggregateId the record's key, unless you set {@link #key}
     * @param payload an object to write as JSON, a {@code byte[]} to write as it is, or null for a tombstone
     */
    public static OutboxEvent of(String aggregateType, String aggregateId, String eventType, Object payload) {
        return new OutboxEvent(payload)
                .column("aggregate_type", aggregateType)
                .column("aggregate_id", aggregateId)
                .column("event_type", eventType);
    }

    /** Sets the record's key. Events of one key keep their order. */
    public OutboxEvent key(String key) {
        return column("message_key", key);
    }

    /** Sets the topic, in place of the relay's choice. */
    public OutboxEvent topic(String topic) {
        return column("topic", topic);
    }

    /** Adds a header to the record. */
    public OutboxEvent header(String name, String value) {
        Assert.notNull(value, () -> "the header " + name + " is null; leave it out");
        headers.put(name, value);
        return this;
    }

    /** Keeps the event from being published before this time. */
    public OutboxEvent notBefore(Instant time) {
        notBefore = time;
        return this;
    }

    /** Sets any other column, such as an {@code event_id} of your own. A Map is written as JSON. */
    public OutboxEvent column(String name, Object value) {
        columns.put(OutboxTable.identifier(name).toLowerCase(Locale.ROOT), value);
        return this;
    }

    public String aggregateType() {
        return Objects.toString(columns.get("aggregate_type"), null);
    }

    public String aggregateId() {
        return Objects.toString(columns.get("aggregate_id"), null);
    }

    public String type() {
        return Objects.toString(columns.get("event_type"), null);
    }

    /** Returns the key that was set, or null. */
    public String key() {
        return Objects.toString(columns.get("message_key"), null);
    }

    /** Returns the topic that was set, or null. */
    public String topic() {
        return Objects.toString(columns.get("topic"), null);
    }

    public Object payload() {
        return payload;
    }

    public Map<String, String> headers() {
        return Collections.unmodifiableMap(headers);
    }

    /** Returns the time that was set, or null. */
    public Instant notBefore() {
        return notBefore;
    }

    /** Returns the columns that are set, including those of the aggregate, the type, the key and the topic. */
    public Map<String, Object> columns() {
        return Collections.unmodifiableMap(columns);
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof OutboxEvent event && Arrays.deepEquals(parts(), event.parts());
    }

    @Override
    public int hashCode() {
        return Arrays.deepHashCode(parts());
    }

    /** It leaves out the values of the payload, the headers and further columns, which do not belong in a log. */
    @Override
    public String toString() {
        return "OutboxEvent[%s of %s %s, key=%s, topic=%s, notBefore=%s, headers=%s, payload=%s]".formatted(
                type(), aggregateType(), aggregateId(), key(), topic(), notBefore, headers.keySet(),
                payload == null ? null : payload.getClass().getSimpleName());
    }

    private Object[] parts() {
        return new Object[] {payload, columns, headers, notBefore};
    }
}
