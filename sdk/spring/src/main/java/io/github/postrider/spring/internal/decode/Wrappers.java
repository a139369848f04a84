package io.github.postrider.spring.internal.decode;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.json.Json;
import java.util.Arrays;
import java.util.Base64;
import java.util.HashSet;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.function.Function;
import java.util.stream.Collectors;

/** Opens what the relay's record settings put around a JSON payload. The JSON keeps its bytes, and so its digits. */
record Wrappers(Json json) {
    /** Its texts are empty where the record has none. */
    record Identity(String id, String source, String type) {}

    /** The data is null if there is none. */
    record CloudEvent(Identity identity, byte[] data, boolean hasDataref) {}

    /** An application's own payload can have the shape FIELDS too. */
    private enum Kind { NONE, ENVELOPE, EVENTUATE, SCHEMA, FIELDS }

    private record Layer(Kind kind, Map<String, byte[]> members) {}

    private static final int MAX_LAYERS = 6; // The relay adds at most three.
    private static final int FRAME_BYTES = 5;
    private static final Set<String> ENVELOPE = Set.of("eventId", "eventType", "aggregateId", "payload");
    // A text or binary column can become text in these ways.
    private static final List<Function<String, byte[]>> ENCODINGS = List.of(text -> text.getBytes(UTF_8),
            HexFormat.of()::parseHex, Base64.getDecoder()::decode, Base64.getUrlDecoder()::decode);

    /** Whether the value begins with the zero byte and the schema id of a registry's wire format. */
    static boolean isFramed(byte[] value) {
        return value != null && value.length >= FRAME_BYTES && value[0] == 0;
    }

    static byte[] withoutFrame(byte[] value) {
        return isFramed(value) ? Arrays.copyOfRange(value, FRAME_BYTES, value.length) : value;
    }

    static boolean isDocument(byte[] value) {
        return first(value) == '{' || first(value) == '[';
    }

    static boolean isNull(byte[] value) {
        return value == null || (first(value) == 'n' && new String(value, ISO_8859_1).strip().equals("null"));
    }

    private static int first(byte[] value) {
        for (byte b : value) {
            if (b < 0 || b > ' ') {
                return b;
            }
        }
        return 0;
    }

    /** Undoes the header formats json and json-with-schema. */
    String headerText(String header) {
        if (!header.startsWith("\"") && !header.startsWith("{")) {
            return header.equals("null") ? "" : header;
        }
        byte[] value = header.getBytes(UTF_8);
        Layer layer = open(value);
        if (layer.kind() == Kind.SCHEMA) {
            return json.string(layer.members().get("payload"));
        }
        return json.string(value).isEmpty() ? header : json.string(value);
    }

    /** Returns null unless the value is a CloudEvent in the JSON format. */
    CloudEvent cloudEvent(byte[] value) {
        Map<String, byte[]> members = json.members(plain(withoutFrame(value)));
        Function<String, String> text = name -> json.string(members.get(name));
        if (text.apply("specversion").isEmpty() || text.apply("id").isEmpty()) {
            return null;
        }
        byte[] data = members.get("data");
        String encoded = text.apply("data_base64");
        if (!encoded.isEmpty()) {
            try {
                data = Base64.getDecoder().decode(encoded);
            } catch (IllegalArgumentException e) {
                return null;
            }
        } else if (data != null && first(data) == '"'
                && !text.apply("datacontenttype").matches("(?i)|[^;]*[/+]json\\s*(;.*)?")) {
            data = json.string(data).getBytes(UTF_8);
        }
        return new CloudEvent(new Identity(text.apply("id"), text.apply("source"), text.apply("type")), data,
                !text.apply("dataref").isEmpty());
    }

    /** Returns what the wrappers around a payload say of its event. */
    Identity identity(byte[] value, String... typeNames) {
        String type = "";
        Layer layer = open(plain(withoutFrame(value)));
        for (int i = 0; i < MAX_LAYERS && layer.kind() != Kind.NONE; i++) {
            Map<String, byte[]> members = layer.members();
            for (String name : typeNames) {
                type = type.isEmpty() ? json.string(members.get(name)) : type;
            }
            if (layer.kind() == Kind.ENVELOPE) {
                return new Identity(json.string(members.get("eventId")), "", type);
            }
            if (layer.kind() == Kind.EVENTUATE && type.isEmpty()) {
                type = json.string(json.members(members.get("headers")).get("event-type"));
            }
            layer = open(plain(members.get("payload")));
        }
        return new Identity("", "", type);
    }

    /** Returns the payload, or the wrapper if the handler's type describes that. */
    byte[] unwrap(byte[] wrapped, Shape type, Boolean hasColumns) {
        byte[] value = wrapped;
        Boolean columns = hasColumns;
        for (int i = 0; i < MAX_LAYERS; i++) {
            value = type.takesText() ? value : plain(value);
            Layer layer = type.takesAnyObject() ? null : open(value);
            if (layer == null || layer.kind() == Kind.NONE || !isInside(layer, type, columns)) {
                break;
            }
            value = layer.members().get("payload");
            columns = layer.kind() == Kind.SCHEMA ? columns : Boolean.FALSE; // They come once, around an envelope.
        }
        return value;
    }

    private boolean isInside(Layer layer, Shape type, Boolean columns) {
        if (layer.kind() != Kind.FIELDS && !type.reads("payload")) {
            return true;
        }
        byte[] inner = plain(layer.members().get("payload"));
        boolean mayBeEvent = isDocument(inner) || isNull(inner);
        if (layer.kind() == Kind.FIELDS && !Boolean.TRUE.equals(columns)) {
            if (columns != null || type.reads("payload") || type.hasNoFields() || !mayBeEvent) {
                return false;
            }
            throw Failure.undecodable("the value has members beside payload, which may be the relay's columns or the "
                    + "event's own fields; set postrider.payload-columns to true if the relay has record.value.fields, "
                    + "and otherwise to false");
        }
        Set<String> beside = layer.members().keySet().stream().filter(type::reads).collect(Collectors.toSet());
        Set<String> inside = json.members(inner).keySet().stream().filter(type::reads).collect(Collectors.toSet());
        if (inside.containsAll(beside)) {
            return mayBeEvent;
        }
        if (inside.isEmpty() || (beside.contains("payload") && beside.containsAll(inside))) {
            return false;
        }
        throw Failure.undecodable("the handler's type has fields both beside and inside the member payload; "
                + "describe only one of the two");
    }

    private Layer open(byte[] value) {
        Map<String, byte[]> members =
                new String(value, ISO_8859_1).contains("\"payload\"") ? json.members(value) : Map.of();
        return new Layer(members.containsKey("payload") ? kindOf(members) : Kind.NONE, members);
    }

    private Kind kindOf(Map<String, byte[]> members) {
        var names = new HashSet<>(members.keySet());
        names.remove("occurredAt");
        if (names.equals(ENVELOPE)) {
            return Kind.ENVELOPE;
        }
        byte[] schema = members.get("schema");
        if (members.size() == 2 && json.members(members.get("headers")).containsKey("ID")) {
            return Kind.EVENTUATE;
        }
        if (members.size() == 2 && schema != null && (isNull(schema) || json.members(schema).containsKey("type"))) {
            return Kind.SCHEMA;
        }
        // The relay writes the payload first, and no column becomes an object.
        boolean hasColumns = members.size() > 1
                && members.values().stream().skip(1).noneMatch(column -> first(column) == '{');
        return hasColumns && members.keySet().iterator().next().equals("payload") ? Kind.FIELDS : Kind.NONE;
    }

    /** Returns the object or array that a value holds as text. Scalars stay, as hex digits can read as a number. */
    private byte[] plain(byte[] value) {
        if (isDocument(value)) {
            return value;
        }
        String text = first(value) == '"' ? json.string(value) : new String(value, UTF_8);
        for (var encoding : ENCODINGS) {
            try {
                byte[] document = encoding.apply(text);
                if (isDocument(document) && json.tree(document) != null) {
                    return document;
                }
            } catch (IllegalArgumentException e) {
                continue; // It has another encoding, or none.
            }
        }
        return value;
    }
}
