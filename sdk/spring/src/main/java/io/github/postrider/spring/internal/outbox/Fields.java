package io.github.postrider.spring.internal.outbox;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.postrider.spring.internal.base.Names;
import io.github.postrider.spring.internal.base.json.Json;
import io.github.postrider.spring.internal.base.tracing.Tracing;
import io.github.postrider.spring.internal.schema.OutboxTable;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;
import java.util.regex.Pattern;
import org.springframework.boot.json.JsonWriter;
import org.springframework.util.Assert;

/** Checks an event's names and headers against the limits of the Go writer. */
final class Fields {
    private static final int MAX_HEADER_BYTES = 65_535;
    private static final List<String> REQUIRED = List.of("event_id", "aggregate_type", "aggregate_id", "event_type");
    // A surrogate without its partner has no form in UTF-8.
    private static final Pattern UNPRINTABLE = Pattern.compile("[\\p{Cc}\\p{Cs}]");
    private static final Pattern UNSTORABLE = Pattern.compile("[\\x00\\p{Cs}]");

    private Fields() {}

    static void checkNames(Map<String, Object> row, OutboxTable table) {
        for (String column : REQUIRED) {
            // Another table may allow NULL, except for the id, which the writer returns.
            Assert.isTrue(row.get(column) != null || !(table.own() || column.equals("event_id")),
                    () -> column + " is null; set it");
            if (row.get(column) instanceof String value) {
                Assert.isTrue(!value.isEmpty(), () -> column + " is empty; set it");
                Assert.isTrue(!UNPRINTABLE.matcher(value).find(),
                        () -> column + " has a control character; use printable text");
                checkLength(column, value, table);
            }
        }
        if (row.get("message_key") instanceof String key) {
            Assert.isTrue(!UNSTORABLE.matcher(key).find(),
                    "the key is not UTF-8 text without U+0000; encode it, for example as hex");
            checkLength("message_key", key, table);
        }
        // In another table, the column can have a meaning of its own.
        if (row.get("topic") instanceof String topic) {
            Assert.isTrue(!table.own() || Names.TOPIC.matcher(topic).matches(),
                    "the topic is not a valid name; Kafka allows 1 to 249 letters, digits and . _ -");
            checkLength("topic", topic, table);
        }
    }

    private static void checkLength(String column, String value, OutboxTable table) {
        int length = value.codePointCount(0, value.length());
        Assert.isTrue(length <= table.length(column), () ->
                "%s has %d characters and the limit is %d; shorten it".formatted(column, length, table.length(column)));
    }

    /**
     * Returns the value of the column headers, or null if there is none. It adds the current trace, unless the
     * headers have their own or were given as ready JSON.
     */
    static Object headers(Object column, Map<String, String> added, OutboxTable table, Json json, Tracing tracing) {
        if (column != null && !(column instanceof Map)) {
            Assert.isTrue(added.isEmpty(), "header() cannot add to a headers column that is not a Map; use only one");
            return column;
        }
        var headers = new LinkedHashMap<Object, Object>(column instanceof Map<?, ?> given ? given : Map.of());
        headers.putAll(added);
        headers.forEach((name, value) -> checkHeader(name, value, table));
        if (table.takesHeaders() && !headers.containsKey("traceparent")) {
            Map<String, String> trace = tracing.current();
            if (!trace.isEmpty()) {
                headers.remove("tracestate"); // It belongs to another traceparent.
                headers.putAll(trace);
            }
        }
        if (headers.isEmpty() && column == null) {
            return null;
        }
        // The service's mapper could wrap or sort the map, and may not exist. Only other values than strings need it.
        JsonWriter<Object> strings = JsonWriter.standard();
        var members = new StringJoiner(",", "{", "}");
        headers.forEach((name, value) -> members.add(strings.writeToString(name) + ":"
                + (value instanceof String ? strings.writeToString(value) : json.text(value))));
        String encoded = members.toString();
        Assert.isTrue(!UNSTORABLE.matcher(encoded).find(),
                "a header's value is not UTF-8 text; encode it, for example in base64");
        int size = encoded.getBytes(UTF_8).length;
        Assert.isTrue(size <= MAX_HEADER_BYTES, () -> "the headers have %d bytes and the limit is %d; "
                .formatted(size, MAX_HEADER_BYTES) + "move data to the payload");
        return encoded;
    }

    private static void checkHeader(Object name, Object value, OutboxTable table) {
        Assert.isTrue(name instanceof String text && !text.isEmpty() && !UNPRINTABLE.matcher(text).find(),
                "a header's name is empty or not printable text; rename it");
        Assert.isTrue(!table.own() || !REQUIRED.contains(name),
                () -> "the relay sets the header " + name + " from the row; rename yours");
        Assert.isTrue(!table.type("headers").equals("jsonb") || String.valueOf(value).indexOf(0) < 0,
                () -> "the header " + name + " contains U+0000, which a jsonb column refuses; encode it");
    }
}
