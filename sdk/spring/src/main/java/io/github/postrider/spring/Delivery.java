package io.github.postrider.spring;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.time.Duration;
import java.time.Instant;
import java.time.format.DateTimeParseException;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.regex.Pattern;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.TopicPartition;

/** A record, what its headers say, and how far its attempts have got. */
final class Delivery {
    private static final Pattern TIME = Pattern.compile("\\d{4}-\\d\\d-\\d\\dT[\\d:.]+(Z|[+-]\\d\\d:\\d\\d)");
    private static final Pattern CONTROL = Pattern.compile("\\p{Cc}");
    // This is about what the JVM needs for a record beside its bytes.
    private static final int OVERHEAD_BYTES = 1024;

    final ConsumerRecord<byte[], byte[]> record;
    final TopicPartition partition;
    final boolean replayed;
    final long size;
    // These two are null if they are missing or unusable.
    final String id;
    final String type;

    // Only the worker that has the record changes these, and the backlog's lock hands them to the next one.
    int attempts;
    /** How long the handler has been failing, without outages. */
    Duration failingFor = Duration.ZERO;
    /** The processed_at of the inbox row that the last unfinished attempt inserted. */
    Instant inboxRow;
    CompletableFuture<?> deadLetter;
    volatile String lastFailure;

    Delivery(ConsumerRecord<byte[], byte[]> record, String replayTopic) {
        this.record = record;
        partition = new TopicPartition(record.topic(), record.partition());
        replayed = record.topic().equals(replayTopic);
        String named = replayed
                ? header("postrider_dead_event_id", "event_id", "id", "ce_id")
                : header("event_id", "id", "ce_id");
        id = named != null && named.indexOf(0) < 0 && named.codePointCount(0, named.length()) <= 255 ? named : null;
        type = header("event_type", "ce_type", "eventType");
        long bytes = OVERHEAD_BYTES + length(record.key()) + length(record.value());
        for (var header : record.headers()) {
            bytes += length(header.value());
        }
        size = bytes;
    }

    /** Returns the first of these headers that is not empty, or null if there is none or it is not UTF-8. */
    String header(String... names) {
        for (String name : names) {
            var header = record.headers().lastHeader(name);
            if (header != null && length(header.value()) > 0) {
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
            Instant time = parseTime(header(name));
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
        return partition + "@" + record.offset();
    }

    @Override
    public String toString() {
        return "event " + (id == null ? "without an id" : printable(id));
    }

    /** Keeps a header's text from forging a line in the log. */
    static String printable(String text) {
        return CONTROL.matcher(text).replaceAll("?");
    }

    private static int length(byte[] bytes) {
        return bytes == null ? 0 : bytes.length;
    }
}
