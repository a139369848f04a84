package io.github.postrider.spring.internal.outbox;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.json.Json;
import io.github.postrider.spring.internal.schema.OutboxTable;
import java.io.IOException;
import java.math.BigDecimal;
import java.nio.ByteBuffer;
import java.nio.charset.CharacterCodingException;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.regex.Pattern;
import java.util.stream.IntStream;
import org.springframework.util.Assert;

/** Turns a payload into its column's value. The errors never quote it. */
public final class Payloads {
    private static final int MAX_BYTES = 8 << 20;
    private static final Pattern BINARY = Pattern.compile("bytea|blob|binary");

    private Payloads() {}

    /** PostgreSQL misreads the backslashes of a string in a bytea column, and a JSON column refuses bytes. */
    static Object valueOf(Object payload, OutboxTable table, Json json) {
        if (payload == null) {
            return null;
        }
        if (payload instanceof Optional<?> optional && optional.isPresent()) {
            return valueOf(optional.get(), table, json);
        }
        Assert.isTrue(!(payload instanceof CharSequence || payload instanceof char[]),
                "a string payload is ambiguous; pass a record or a Map, or ready JSON as text.getBytes(UTF_8)");
        byte[] raw = rawBytes(payload);
        byte[] body = raw != null ? raw : json.write(payload);
        Assert.isTrue(body.length <= MAX_BYTES, () -> "the payload has %d bytes and the limit is %d; "
                .formatted(body.length, MAX_BYTES) + "send a reference instead");
        String type = table.type("payload");
        if (type.isEmpty() || BINARY.matcher(type).find()) {
            return body;
        }
        String text = asText(body, type);
        if (table.database() == Database.POSTGRES
                && (text.indexOf(0) >= 0 || (type.equals("jsonb") && hasEscapedNul(text)))) {
            throw refused("contains U+0000", type);
        }
        if (raw != null && type.startsWith("json") && json.rejects(raw)) {
            throw refused("is not JSON", type);
        }
        return text;
    }

    /** A JSON column rewrites its text. Either may be null, for a tombstone. */
    public static boolean isSame(byte[] one, byte[] other, Json json) {
        if (one == null || other == null || Arrays.equals(one, other)) {
            return Arrays.equals(one, other);
        }
        try {
            return hasSameValue(json.require().exactTree(one), json.require().exactTree(other));
        } catch (IOException | NumberFormatException e) {
            return false;
        }
    }

    private static boolean hasSameValue(Object one, Object other) {
        if (one instanceof Map<?, ?> map && other instanceof Map<?, ?> second) {
            return map.keySet().equals(second.keySet())
                    && map.keySet().stream().allMatch(name -> hasSameValue(map.get(name), second.get(name)));
        }
        if (one instanceof List<?> list && other instanceof List<?> second) {
            return list.size() == second.size()
                    && IntStream.range(0, list.size()).allMatch(i -> hasSameValue(list.get(i), second.get(i)));
        }
        return one instanceof Number && other instanceof Number
                ? new BigDecimal(one.toString()).compareTo(new BigDecimal(other.toString())) == 0
                : Objects.equals(one, other);
    }

    /** It copies them, because the INSERT may wait for a flush while the caller reuses its buffer. */
    private static byte[] rawBytes(Object payload) {
        if (payload instanceof ByteBuffer buffer) {
            var bytes = new byte[buffer.remaining()];
            buffer.duplicate().get(bytes);
            return bytes;
        }
        return payload instanceof byte[] bytes ? bytes.clone() : null;
    }

    private static String asText(byte[] body, String type) {
        try {
            return UTF_8.newDecoder().decode(ByteBuffer.wrap(body)).toString();
        } catch (CharacterCodingException e) {
            throw refused("is not UTF-8", type);
        }
    }

    /** A backslash that is itself escaped begins no escape. */
    private static boolean hasEscapedNul(String json) {
        return json.replace("\\\\", "").contains("\\u0000");
    }

    private static IllegalArgumentException refused(String fault, String type) {
        return new IllegalArgumentException(
                "the payload " + fault + ", which a " + type + " column refuses; use a binary column");
    }
}
