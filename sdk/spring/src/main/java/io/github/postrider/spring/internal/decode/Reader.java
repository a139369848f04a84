package io.github.postrider.spring.internal.decode;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.postrider.spring.EventDecoder;
import io.github.postrider.spring.internal.backlog.Delivery;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.Failure.Kind;
import io.github.postrider.spring.internal.base.Sha256;
import io.github.postrider.spring.internal.base.json.Json;
import io.github.postrider.spring.internal.decode.Wrappers.CloudEvent;
import io.github.postrider.spring.internal.decode.Wrappers.Identity;
import java.io.IOException;
import java.lang.reflect.Type;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.stream.Stream;
import org.springframework.core.ResolvableType;
import org.springframework.util.ClassUtils;

/** Finds a record's id, type and payload, in any of the relay's JSON formats or with the service's own decoder. */
public final class Reader {
    /** The value is null for a tombstone. If it is secret, no error may quote it, because it has been decrypted. */
    public record Payload(Object value, boolean isSecret) {}

    private static final String CLOUD_EVENT = "application/cloudevents+json";
    private static final String DATAREF =
            "the CloudEvent is no tombstone, because its data is at its dataref, which this consumer does not fetch";
    private static final Identity UNKNOWN = new Identity("", "", "");

    private final Json json;
    private final Shapes shapes;
    private final Wrappers wrappers;
    // These two are null if the service has none.
    private final EventDecoder decoder;
    private final Keyset keyset;
    private final Boolean hasColumns; // It is null unless the service has said.

    public Reader(Shapes shapes, EventDecoder decoder, Keyset keyset, Boolean hasColumns) {
        this.json = shapes.json;
        this.shapes = shapes;
        this.wrappers = new Wrappers(json);
        this.decoder = decoder;
        this.keyset = keyset;
        this.hasColumns = hasColumns;
    }

    /** Runs in a worker, because it can parse the value. */
    public void identify(Delivery delivery) {
        if (delivery.publishedId != null || delivery.isDiscard()) {
            return;
        }
        Identity found = identity(delivery);
        String ownId = "";
        String ownType = "";
        try {
            if (decoder != null) {
                var record = delivery.original(delivery.record.value());
                ownId = Objects.toString(decoder.id(record), "");
                ownType = Objects.toString(decoder.type(record), "");
            }
        } catch (RuntimeException e) {
            delivery.unidentified = new Failure(Kind.NO_ID, "the EventDecoder cannot identify the record", e);
            delivery.name("", found.type());
            return;
        }
        String id = firstOf(found.id(), ownId, Objects.toString(delivery.id, ""));
        boolean isSourced = ownId.isEmpty() && !found.source().isEmpty();
        delivery.unidentified = null;
        delivery.publishedId = id;
        delivery.renamed = !ownId.isEmpty() && !ownId.equals(found.id());
        delivery.bareId = isSourced && id.indexOf(0) < 0 ? id : null;
        delivery.name(isSourced ? sourced(found) : firstOf(ownId, id), firstOf(ownType, found.type()));
    }

    /** It has a source only for another producer's CloudEvent. */
    private Identity identity(Delivery delivery) {
        String id = Objects.toString(delivery.header("event_id", "id", "ce_id"), "");
        String type = wrappers.headerText(Objects.toString(delivery.header(Delivery.TYPE_HEADERS), ""));
        boolean isForeign = !delivery.hasHeader("event_id") && !delivery.hasHeader("id");
        String source = isForeign && !id.isEmpty() ? Objects.toString(delivery.header("ce_source"), "") : "";
        byte[] value = delivery.record.value();
        Identity inner = UNKNOWN;
        if (value != null && (id.isEmpty() || type.isEmpty() || (isForeign && source.isEmpty()))) {
            CloudEvent event = isStructured(delivery) ? wrappers.cloudEvent(value) : null;
            inner = event != null ? event.identity() : wrappers.identity(value, Delivery.TYPE_HEADERS);
        }
        return isForeign ? new Identity(firstOf(id, inner.id()), firstOf(source, inner.source()),
                firstOf(type, inner.type())) : new Identity(id, "", firstOf(type, inner.type()));
    }

    /** A CloudEvent's id is unique only within its source, which is a URI and so has no space. */
    private static String sourced(Identity event) {
        String id = event.source() + " " + event.id();
        return id.getBytes(UTF_8).length <= Delivery.PARKED_ID_BYTES ? id : "sha256:" + Sha256.hex(id);
    }

    private static String firstOf(String... texts) {
        for (String text : texts) {
            if (!text.isEmpty()) {
                return text;
            }
        }
        return "";
    }

    /** It throws a Failure, or what the service's decoder has thrown. */
    public Payload read(Delivery delivery, Type type) throws Exception {
        byte[] value = withoutCloudEvent(delivery, type);
        boolean framed = Wrappers.isFramed(value);
        boolean isSecret = value != null && Keyset.isMarked(value);
        if (isSecret && (decoder != null || type == byte[].class)) {
            value = decryptInFrame(delivery, value);
        }
        if (type == byte[].class) {
            return new Payload(value, isSecret);
        }
        if (decoder != null) {
            Object decoded = decoder.decode(delivery.original(value), type);
            if (decoded != null && !(decoded instanceof byte[])) {
                return new Payload(checked(decoded, type, isSecret), isSecret);
            }
            value = (byte[]) decoded;
        }
        if (Wrappers.isFramed(value) && !Wrappers.isDocument(Wrappers.withoutFrame(value))) {
            throw Failure.undecodable(
                    "the value has a schema id but no JSON; it is probably Avro, so declare an EventDecoder bean");
        }
        value = value == null ? null
                : wrappers.unwrap(Wrappers.withoutFrame(value), shapes.of(type, null), hasColumns);
        if (Wrappers.isNull(value)) {
            return new Payload(null, false);
        }
        if (keyset != null && Keyset.isMarked(value)) {
            value = decrypt(delivery, value, framed);
            isSecret = true;
        }
        Object payload = parse(value, type, framed, isSecret);
        if (Keyset.isMarked(value)) {
            requireUnread(value, type);
        }
        return new Payload(payload, isSecret);
    }

    /** Where the shape is unknown, as under JsonUnwrapped, only a trial shows whether an encrypted field is read. */
    private void requireUnread(byte[] value, Type type) {
        try {
            json.read(Keyset.spoil(value), type);
        } catch (IOException e) {
            throw Failure.undecodable("a field that the handler reads is encrypted; set postrider.key-file");
        }
    }

    private Object parse(byte[] value, Type type, boolean framed, boolean isSecret) {
        Shape shape = shapes.of(type, null);
        Object tree = shape.kind() == Shape.Kind.ANY ? null : json.tree(value);
        var inspection = new Inspection(shapes, framed);
        inspection.visit(type, tree, "payload", true);
        try {
            return json.require().read(value, type, inspection.allowsAbsent());
        } catch (IOException e) {
            String message = "the payload cannot be decoded";
            if (shape.kind() == Shape.Kind.LIST && tree instanceof Map) {
                throw Failure.undecodable("the payload is one object, and the handler takes a list; "
                        + "a handler gets one event at a time, even with postrider.batch");
            }
            // Jackson's message quotes the value, and a deeper path can have a map's keys.
            String field = json.require().failedField(e);
            throw !isSecret ? new Failure(Kind.UNDECODABLE, message, e)
                    : Failure.undecodable(field != null && shape.reads(field) ? message + " at " + field : message);
        }
    }

    private static Object checked(Object decoded, Type type, boolean hadCiphertext) {
        if (!ClassUtils.isAssignableValue(ResolvableType.forType(type).toClass(), decoded)) {
            throw Failure.undecodable("the EventDecoder has returned a " + decoded.getClass().getName()
                    + ", but the handler takes a " + type.getTypeName());
        }
        if (hadCiphertext && decoded.toString().contains(Keyset.MARKER)) {
            throw Failure.undecodable("the EventDecoder has returned an encrypted field; set postrider.key-file, "
                    + "and return JSON as bytes, so that it is decrypted");
        }
        return decoded;
    }

    private byte[] decryptInFrame(Delivery delivery, byte[] value) {
        byte[] body = Wrappers.withoutFrame(value);
        if (keyset == null || !Wrappers.isDocument(body)) {
            return value;
        }
        int frame = value.length - body.length;
        byte[] plain = decrypt(delivery, body, frame > 0);
        return ByteBuffer.allocate(frame + plain.length).put(value, 0, frame).put(plain).array();
    }

    private byte[] decrypt(Delivery delivery, byte[] document, boolean framed) {
        byte[] plain = keyset.decrypt(document, eventIds(delivery), framed);
        delivery.decrypted |= !Arrays.equals(plain, document);
        return plain;
    }

    /** An id from a JSON header keeps its quotes, as inboxes hold it so. Fields are encrypted for the id inside. */
    private List<String> eventIds(Delivery delivery) {
        String id = Objects.requireNonNullElse(delivery.publishedId, delivery.id);
        return Stream.of(wrappers.headerText(id), id).distinct().toList();
    }

    private static boolean isStructured(Delivery delivery) {
        String contentType = delivery.header("content-type");
        return contentType != null && contentType.regionMatches(true, 0, CLOUD_EVENT, 0, CLOUD_EVENT.length());
    }

    private byte[] withoutCloudEvent(Delivery delivery, Type type) {
        byte[] value = delivery.record.value();
        if (value == null && delivery.hasHeader("ce_dataref")) {
            throw Failure.undecodable(DATAREF);
        }
        if (value == null || !isStructured(delivery)) {
            return value;
        }
        Shape shape = shapes.of(type, null);
        // With an id in a header and no mark of the relay's, the CloudEvent itself is what somebody wrote.
        boolean isPayload = !delivery.hasHeader("postrider_wrapped")
                && delivery.header("event_id", "id", "ce_id") != null;
        boolean takesAll = type == byte[].class || shape.takesAnyObject() || shape.reads("data");
        if (shape.reads("specversion") || (isPayload && takesAll)) {
            return value;
        }
        CloudEvent event = wrappers.cloudEvent(value);
        if (event == null) {
            throw Failure.undecodable("the value is not a CloudEvent in JSON format");
        }
        if (event.hasDataref() && Wrappers.isNull(event.data())) {
            throw Failure.undecodable(DATAREF);
        }
        return event.data();
    }
}
