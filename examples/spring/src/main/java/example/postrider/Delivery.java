package example.postrider;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Instant;
import java.time.format.DateTimeParseException;
import java.util.Arrays;
import java.util.List;
import java.util.regex.Pattern;
import org.apache.kafka.clients.consumer.ConsumerRecord;

/** A record and what its headers say. The id and the type are null if they are missing or unusable. */
record Delivery(ConsumerRecord<byte[], byte[]> record, boolean replayed, String id, String type) {
    private static final Pattern TIME = Pattern.compile("\\d{4}-\\d\\d-\\d\\dT[\\d:.]+(Z|[+-]\\d\\d:\\d\\d)");

    static Delivery of(ConsumerRecord<byte[], byte[]> record, String replayTopic) {
        boolean replayed = record.topic().equals(replayTopic);
        String id = replayed
                ? header(record, "postrider_dead_event_id", "event_id", "id", "ce_id")
                : header(record, "event_id", "id", "ce_id");
        boolean fitsInbox = id != null && id.indexOf(0) < 0 && id.codePointCount(0, id.length()) <= 255;
        String type = header(record, "event_type", "ce_type", "eventType");
        return new Delivery(record, replayed, fitsInbox ? id : null, type);
    }

    /** Returns the first of these headers that is not empty, or null if there is none or it is not UTF-8. */
    static String header(ConsumerRecord<?, ?> record, String... names) {
        for (String name : names) {
            var header = record.headers().lastHeader(name);
            if (header != null && header.value() != null && header.value().length > 0) {
                String text = new String(header.value(), UTF_8);
                return Arrays.equals(text.getBytes(UTF_8), header.value()) ? text : null;
            }
        }
        return null;
    }

    boolean isDiscard() {
        return replayed && record.headers().lastHeader("postrider_replay_discard") != null;
    }

    /** A replay has a new timestamp, so the event's age comes from the earliest time that the record carries. */
    Instant originTime() {
        Instant earliest = record.timestamp() < 0 ? Instant.now() : Instant.ofEpochMilli(record.timestamp());
        for (String name : List.of("postrider_replay_origin_time", "postrider_origin_time")) {
            Instant time = parseTime(header(record, name));
            if (time != null && time.isBefore(earliest)) {
                earliest = time;
            }
        }
        return earliest;
    }

    /** Some of the relay's header formats wrap the time in quotes or JSON. */
    private static Instant parseTime(String text) {
        var match = TIME.matcher(text == null ? "" : text);
        try {
            return match.find() ? Instant.parse(match.group()) : null;
        } catch (DateTimeParseException e) {
            return null;
        }
    }

    String position() {
        return record.topic() + "-" + record.partition() + "@" + record.offset();
    }

    /** The generated method would put the key and the headers into the log. */
    @Override
    public String toString() {
        return "event " + (id == null ? "without an id" : id);
    }
}
