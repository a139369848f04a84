package io.github.postrider.spring.internal.kafka;

import static java.time.temporal.ChronoUnit.SECONDS;

import io.github.postrider.spring.PostriderConsumer.Wait;
import io.github.postrider.spring.internal.backlog.Delivery;
import io.github.postrider.spring.internal.backlog.Partition;
import io.github.postrider.spring.internal.backlog.Partition.Blocker;
import io.github.postrider.spring.internal.backlog.Partition.Snapshot;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.position.Position;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import org.apache.kafka.common.TopicPartition;

/** Says what a partition waits for: in its offset's metadata, for the commands and the console, and in the status. */
public final class Reports {
    public static final int METADATA_BYTES = 1024;
    // A backlog is reported before a reader can take its offset for that of a consumer that hangs.
    private static final long STANDING_AFTER = Duration.ofSeconds(3).toNanos();
    // Such a name needs no escapes. Readers find any other in the record.
    private static final Pattern PLAIN = Pattern.compile("[\\w.:/@+= -]{1,100}");
    private static final String PREFIX = Position.REPORT_PREFIX + "{";

    private Reports() {}

    /** Returns the metadata of an offset without a report. Each of the JSON fields is followed by a comma. */
    public static String plain(String deadTopic, String fields) {
        return fields.isEmpty() ? "postrider dead-letter-topic=" + deadTopic
                : bare(fields + "\"dead_letter_topic\":\"" + deadTopic + "\",");
    }

    static String bare(String fields) {
        return fields.isEmpty() ? "" : PREFIX + fields.substring(0, fields.length() - 1) + "}";
    }

    /** Anyone who may describe the group can read this, so it holds no key, payload or error text. */
    public static String metadata(String deadTopic, String fields, Snapshot snapshot) {
        List<Blocker> waiting = snapshot.blockers().stream()
                .filter(it -> Partition.isReported(it.delivery(), it.waited())).toList();
        if (waiting.isEmpty() && snapshot.stillFor() < STANDING_AFTER) {
            return plain(deadTopic, fields);
        }
        // The oldest event of each kind comes first, so that harmless waits do not crowd out a failure.
        var kinds = new HashSet<String>();
        var ranked = new LinkedHashSet<>(waiting.stream().filter(it -> kinds.add(it.delivery().waitsFor)).toList());
        ranked.addAll(waiting);
        boolean awaitsOriginal = snapshot.blockers().stream().map(Blocker::delivery)
                .anyMatch(it -> it.replayed && it.waitsFor.equals(Failure.Kind.AHEAD.word));
        Instant now = Instant.now();
        for (int count = Math.min(ranked.size(), 10); ; count--) {
            String events = ranked.stream().limit(count).sorted(Comparator.comparing(waiting::indexOf))
                    .map(blocker -> event(blocker, now)).collect(Collectors.joining(","));
            String report = PREFIX + fields + "\"at\":\"" + now.truncatedTo(SECONDS) + "\",\"dead_letter_topic\":\""
                    + deadTopic + "\",\"partitions\":[{\"partition\":" + snapshot.oldest().partition.partition()
                    + ",\"keys\":" + (waiting.size() + snapshot.unlisted().reported())
                    + (awaitsOriginal ? ",\"awaits_original\":true" : "")
                    + ",\"events\":[" + events + "]}]}";
            if (report.length() <= METADATA_BYTES || count == 0) {
                return report;
            }
        }
    }

    public static List<Wait> waits(Map<TopicPartition, Snapshot> snapshots) {
        var waits = new ArrayList<Wait>();
        snapshots.forEach((place, snapshot) -> snapshot.blockers().forEach(blocker -> {
            Delivery it = blocker.delivery();
            String reason = blocker.runningFor() <= Partition.REPORT_AFTER ? it.lastFailure
                    : "its handler has run for " + Duration.ofNanos(blocker.runningFor()).toSeconds() + " s";
            if (reason != null) {
                waits.add(new Wait(place.topic(), place.partition(), it.record.offset(), it.id, it.attempts, reason));
            }
        }));
        waits.sort(Comparator.comparing(Wait::topic).thenComparing(Wait::partition));
        return waits;
    }

    /** Whether a replay does. It then waits for the group's members, so they must not wait for it. */
    static boolean awaitsOriginal(String metadata) {
        return Position.report(metadata).get("partitions") instanceof List<?> partitions && partitions.stream()
                .anyMatch(it -> it instanceof Map<?, ?> fields && Boolean.TRUE.equals(fields.get("awaits_original")));
    }

    private static String event(Blocker blocker, Instant now) {
        Delivery delivery = blocker.delivery();
        Instant next = now.plusNanos(Math.max(blocker.dueIn(), 0)).truncatedTo(SECONDS);
        return "{\"offset\":" + delivery.record.offset()
                + text("since", now.minusNanos(blocker.waited()).truncatedTo(SECONDS))
                + text("kind", delivery.waitsFor) + text("id", delivery.id) + text("type", delivery.type)
                + text("sqlstate", delivery.sqlState)
                + text("class", delivery.errorClass) + text("place", delivery.errorPlace)
                + text("origin", delivery.replayed ? delivery.originTopic : null)
                + (delivery.firstFailure == null ? "" : text("next", next) + ",\"attempts\":" + delivery.attempts)
                + (blocker.behind() > 0 ? ",\"behind\":" + blocker.behind() : "")
                + (blocker.waited() >= Partition.OVERDUE_AFTER ? ",\"overdue\":true" : "") + "}";
    }

    private static String text(String name, Object value) {
        return value != null && PLAIN.matcher(value.toString()).matches() ? ",\"" + name + "\":\"" + value + "\"" : "";
    }
}
