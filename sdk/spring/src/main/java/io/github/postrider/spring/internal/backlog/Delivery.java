package io.github.postrider.spring.internal.backlog;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.Names;
import io.github.postrider.spring.internal.base.Sha256;
import io.github.postrider.spring.internal.base.tracing.Tracing;
import java.time.Duration;
import java.time.Instant;
import java.time.format.DateTimeParseException;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.function.Supplier;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.header.Headers;
import org.slf4j.spi.LoggingEventBuilder;

/** A record, what its headers say, and how far its attempts have got. */
public final class Delivery {
    /** A record that was given up is copied before its parked row is inserted, or a crash could lose the event. */
    public enum Step { ATTEMPT, COPY, COPYING, PARK }

    /** The transaction's id and the flag's earlier value are known only on PostgreSQL. */
    public record InboxRow(Instant processedAt, String transaction, String flagBefore) {}

    public static final String[] TYPE_HEADERS = {"event_type", "ce_type", "eventType"};
    public static final int PARKED_ID_BYTES = 255;
    static final int PARKED_KEY_CHARACTERS = 191;
    private static final Pattern TIME = Pattern.compile("\\d{4}-\\d\\d-\\d\\dT[\\d:.]+(Z|[+-]\\d\\d:\\d\\d)");
    // This is about what the JVM needs for a record beside its bytes.
    private static final int OVERHEAD_BYTES = 900;
    private static final int HEADER_OVERHEAD_BYTES = 100;
    private static final int FAILURE_BYTES = 8192;
    // After so many new events, a partition is taken to be past the one on which its last owner may have frozen.
    private static final int CONTESTED_EVENTS = 1000;

    /** It has no headers while it waits for a retry. */
    public volatile ConsumerRecord<byte[], byte[]> record;
    public final TopicPartition partition;
    public final boolean replayed;
    /** Whether it is a replay, but no backfill's stand-in for a record that Kafka has deleted. */
    public final boolean repair;
    /** Only a replay has this System.nanoTime. */
    public final Long fetchedAt;
    public final String originTopic;
    /** It is null for a replay. */
    public final AssignmentState assignment;
    // These two are null if they are missing or unusable. Until a worker has identified it, they come from headers.
    public volatile String id;
    public volatile String type;

    // Only the worker that has the record changes these, and the backlog's lock hands them to the next one.
    public Step step = Step.ATTEMPT;
    public long size;
    /** Its assignment, and its place there. Offsets can repeat after a log has lost its end. */
    Partition owner;
    long sequence;
    /** The id for which its fields are encrypted, or null until it has been identified. */
    public String publishedId;
    /** Its CloudEvents id, if its id also has the source. */
    public String bareId;
    /** Whether an EventDecoder has replaced its id, perhaps with a business key that another event can have too. */
    public boolean renamed;
    public boolean decrypted;
    public Failure unidentified;
    Long began;
    long retryAt;
    public int attempts;
    /** The attempts that have counted against it. */
    int failures;
    int outages;
    /** How long the handler has been failing, without the waits for the database and for a worker. */
    Duration failingFor = Duration.ZERO;
    public volatile Instant firstFailure;
    boolean disconnected;
    /** Whether the last attempt reached the handler. */
    public boolean handled;
    /** Whether the log has named it as a possible cause of the previous owner's death. */
    public boolean named;
    /** Whether it shares no transaction, because it is unusual or has been in a batch that failed. */
    public boolean alone;
    /** Whether the inbox has taken it for new. */
    public boolean unapplied;
    /** Whether it is an old copy from the outbox. It is behind its successors anyway, so it parks nothing. */
    public boolean superseded;
    /** The processed_at of the inbox row that the last unfinished attempt inserted. */
    public InboxRow inboxRow;
    /** It is kept, with its stack trace, only for a dead letter. */
    public volatile Failure failure;
    public volatile String sqlState;
    public volatile String errorClass;
    public volatile String errorPlace;
    public volatile String waitsFor = "running";
    public volatile String lastFailure;
    private byte[] packedHeaders;

    public Delivery(ConsumerRecord<byte[], byte[]> record, String replayTopic) {
        this(record, replayTopic, null);
    }

    public Delivery(ConsumerRecord<byte[], byte[]> record, String replayTopic, AssignmentState assignment) {
        this.record = record;
        this.assignment = assignment;
        partition = new TopicPartition(record.topic(), record.partition());
        replayed = record.topic().equals(replayTopic);
        repair = replayed && !hasHeader("postrider_replay_backfill");
        fetchedAt = replayed ? System.nanoTime() : null;
        originTopic = Objects.requireNonNullElse(earlier("postrider_dead_topic"), record.topic());
        String named = header("event_id", "id", "ce_id");
        String known = earlier("postrider_dead_event_id");
        // The id may have come from the value, which a discard lacks.
        if (known != null && (named == null || isDiscard()) && !positionId().equals(known)) {
            named = known;
        }
        name(Objects.toString(named, ""), Objects.toString(header(TYPE_HEADERS), ""));
        weigh();
    }

    /** Keeps only what the next attempt needs, so that many keys can wait. */
    void pack() {
        failure = null;
        packedHeaders = PackedHeaders.pack(record.headers());
        record = with(PackedHeaders.empty());
    }

    void unpack() {
        if (packedHeaders != null) {
            record = with(PackedHeaders.unpack(packedHeaders));
            packedHeaders = null;
        }
    }

    private ConsumerRecord<byte[], byte[]> with(Headers headers) {
        return new ConsumerRecord<>(record.topic(), record.partition(), record.offset(), record.timestamp(),
                record.timestampType(), record.serializedKeySize(), record.serializedValueSize(), record.key(),
                record.value(), headers, record.leaderEpoch());
    }

    void weigh() {
        long bytes = OVERHEAD_BYTES + length(record.key()) + length(record.value()) + length(packedHeaders)
                + (failure == null ? 0 : FAILURE_BYTES);
        for (var header : record.headers()) {
            bytes += HEADER_OVERHEAD_BYTES + header.key().length() + length(header.value());
        }
        size = bytes;
    }

    public void name(String eventId, String eventType) {
        boolean fits = eventId.indexOf(0) < 0 && eventId.codePointCount(0, eventId.length()) <= 255;
        id = fits && !eventId.isEmpty() ? eventId : null;
        type = eventType.isEmpty() ? null : eventType;
    }

    /** Returns the record as it was before any replay, with this value. */
    public ConsumerRecord<byte[], byte[]> original(byte[] value) {
        return new ConsumerRecord<>(originTopic, originPartition(), originOffset(), time().toEpochMilli(),
                record.timestampType(), record.serializedKeySize(), value == null ? -1 : value.length, record.key(),
                value, record.headers(), Optional.empty());
    }

    /** Returns the original record's timestamp, or the present if it has none. */
    public Instant time() {
        return replayed || record.timestamp() < 0 ? originTime() : Instant.ofEpochMilli(record.timestamp());
    }

    public boolean hasHeader(String name) {
        var header = record.headers().lastHeader(name);
        return header != null && length(header.value()) > 0;
    }

    /** Returns the first of these headers that is not empty, or null if there is none or it is not UTF-8. */
    public String header(String... names) {
        for (String name : names) {
            var header = record.headers().lastHeader(name);
            if (header != null && length(header.value()) > 0) {
                return text(header.value());
            }
        }
        return null;
    }

    /** Whether the partition's previous owner can have had it. */
    boolean isInherited() {
        return assignment == null || assignment.isInherited(record.offset());
    }

    /** Whether a previous owner that has frozen is likely to hold its inbox row. */
    public boolean isContested() {
        return attempts > 1 || (isInherited() && (assignment == null || assignment.handled().get() < CONTESTED_EVENTS));
    }

    /** Whether it may have killed the previous owner, which handled so many events at once. */
    public boolean isSuspect(int batch) {
        return assignment != null && assignment.isSuspect() && assignment.handled().get() < batch && isInherited();
    }

    boolean canShare() {
        return !alone && !repair && firstFailure == null;
    }

    public boolean isDiscard() {
        return replayed && record.headers().lastHeader("postrider_replay_discard") != null;
    }

    public boolean isRelease() {
        return isDiscard() && record.headers().lastHeader("postrider_replay_release") != null;
    }

    public int originPartition() {
        String number = earlier("postrider_dead_partition");
        return number != null && number.matches("\\d{1,9}") ? Integer.parseInt(number) : record.partition();
    }

    public long originOffset() {
        String number = earlier("postrider_dead_offset");
        return number != null && number.matches("\\d{1,18}") ? Long.parseLong(number) : record.offset();
    }

    /** A replay keeps the id under which it was parked, even if the consumer would now find another. */
    public String parkedId() {
        return Stream.of(earlier("postrider_dead_event_id"), id)
                .filter(it -> it != null && it.indexOf(0) < 0 && it.getBytes(UTF_8).length <= PARKED_ID_BYTES)
                .findFirst().orElseGet(this::positionId);
    }

    /** Returns the key as inbox_parked holds it, or null if there is none. */
    public String keyText() {
        if (length(record.key()) == 0) {
            return null;
        }
        String text = text(record.key());
        return text != null && text.codePointCount(0, text.length()) <= PARKED_KEY_CHARACTERS && text.indexOf(0) < 0
                && !text.startsWith("sha256:") ? text : "sha256:" + Sha256.hex(record.key());
    }

    private String positionId() {
        String position = originTopic + ":" + originPartition() + ":" + originOffset();
        return position.length() <= PARKED_ID_BYTES ? position : "sha256:" + Sha256.hex(position);
    }

    /** Returns a header that a replay has kept from its dead letter, or null. */
    private String earlier(String name) {
        return replayed ? header(name) : null;
    }

    public LoggingEventBuilder withFields(LoggingEventBuilder line, String group, String error) {
        String[] trace = Objects.toString(header("traceparent"), "").split("-");
        String[] texts = {"group", group, "event_id", id, "event_type", type, "aggregate_id", header("aggregate_id"),
            "trace_id", trace.length >= 4 ? trace[1] : null, "topic", originTopic, "error", error};
        for (int i = 0; i < texts.length; i += 2) {
            if (texts[i + 1] != null) {
                line.addKeyValue(texts[i], Names.printable(texts[i + 1]));
            }
        }
        return line.addKeyValue("partition", originPartition()).addKeyValue("offset", originOffset())
                .addKeyValue("retry_count", Math.max(attempts - 1, 0));
    }

    public <T> T traced(Tracing tracing, String group, Supplier<T> attempt) {
        return tracing.continuing(group, record.topic(), id, this::header, attempt);
    }

    /** A replay has a new timestamp, so the event's age comes from the earliest time that the record carries. */
    public Instant originTime() {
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
        if (text == null) {
            return null;
        }
        var match = TIME.matcher(text);
        try {
            return match.find() ? Instant.parse(match.group()) : null;
        } catch (DateTimeParseException e) {
            return null;
        }
    }

    /** Describes an error of this event with as much of its text as may leave the process. */
    public String reason(Failure error) {
        return decrypted ? error.located() : error.reason();
    }

    public String position() {
        return partition + "@" + record.offset();
    }

    @Override
    public String toString() {
        return "event " + (id == null ? "without an id" : Names.printable(id));
    }

    /** Returns null if the bytes are not UTF-8. */
    private static String text(byte[] bytes) {
        String text = new String(bytes, UTF_8);
        return Arrays.equals(text.getBytes(UTF_8), bytes) ? text : null;
    }

    private static int length(byte[] bytes) {
        return bytes == null ? 0 : bytes.length;
    }
}
