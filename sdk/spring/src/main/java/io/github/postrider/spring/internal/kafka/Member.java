package io.github.postrider.spring.internal.kafka;

import static org.springframework.util.ClassUtils.getMethod;
import static org.springframework.util.ReflectionUtils.invokeMethod;

import io.github.postrider.spring.internal.backlog.Backlog;
import io.github.postrider.spring.internal.backlog.Delivery;
import io.github.postrider.spring.internal.backlog.Partition.Snapshot;
import io.github.postrider.spring.internal.base.GroupSettings;
import io.github.postrider.spring.internal.base.Libraries;
import io.github.postrider.spring.internal.base.Loggers;
import io.github.postrider.spring.internal.inbox.ParkedTable;
import io.github.postrider.spring.internal.position.Position;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.stream.Stream;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.LogTruncationException;
import org.apache.kafka.clients.consumer.NoOffsetForPartitionException;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.consumer.OffsetOutOfRangeException;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.OffsetMetadataTooLarge;
import org.slf4j.Logger;

/**
 * One membership of the consumer group: its rebalances and offsets. Only the polling thread calls it.
 *
 * <p>Spring's listener container is not used, because it runs handlers on the polling thread. One that hangs would
 * stop the member's other partitions, and keep it from leaving the group.
 */
final class Member implements ConsumerRebalanceListener, AutoCloseable {
    private static final Logger log = Loggers.named("Member");
    private static final Duration POLL = Duration.ofMillis(100);
    private static final Duration STARTING_POLL = Duration.ofMillis(10);
    private static final Duration COMMIT_INTERVAL = Duration.ofMillis(500);
    // A revocation waits this long for running handlers, so that the next owner does not repeat their events.
    private static final Duration REVOKE_GRACE = Duration.ofSeconds(3);
    private static final Duration KAFKA_TIMEOUT = Duration.ofSeconds(5);
    // Newer clients deprecate the method that takes a timeout, and 3.9 lacks this class.
    private static final Class<?> CLOSE_OPTIONS =
            Libraries.classes("org.apache.kafka.clients.consumer.CloseOptions").findFirst().orElse(null);
    private static final String JOINING = "it has not joined its group yet";

    /** What an offset's metadata has. It has less each time that the broker refuses it as too long. */
    private enum Detail { REPORT, NAMES, MARK, NOTHING }

    private final Consumer<byte[], byte[]> consumer;
    private final GroupSettings properties;
    private final Backlog backlog;
    private final ParkedTable parked;
    private final Fetcher fetcher;
    private final Assignments assignments;
    private final Duration maxPollInterval;
    private final Latest latest;
    private final Map<TopicPartition, OffsetAndMetadata> committed = new HashMap<>();
    private long lastCommit = System.nanoTime();
    private boolean subscribed;
    private boolean closing;
    private Duration closeTimeout = KAFKA_TIMEOUT;
    private Detail detail = Detail.REPORT;
    private volatile Map<TopicPartition, Long> lags = Map.of();
    private volatile String membership = JOINING;
    private volatile boolean connected = true;

    Member(Consumer<byte[], byte[]> consumer, GroupSettings properties, Backlog backlog, ParkedTable parked,
            Fetcher fetcher, Assignments assignments, Duration maxPollInterval, Latest latest) {
        this.consumer = consumer;
        this.properties = properties;
        this.backlog = backlog;
        this.parked = parked;
        this.fetcher = fetcher;
        this.assignments = assignments;
        this.maxPollInterval = maxPollInterval;
        this.latest = latest;
    }

    /** Says why the member has no partitions or cannot fetch, or returns null. Any thread may ask. */
    String error() {
        return Stream.of(connected ? membership : "it cannot reach Kafka", assignments.error(), fetcher.error())
                .filter(Objects::nonNull).findFirst().orElse(null);
    }

    /** Returns how many records of each partition are not finished. Any thread may ask. */
    Map<TopicPartition, Long> lags() {
        return lags;
    }

    /** Does a round of work, and waits for about a tenth of a second. */
    void step() throws InterruptedException {
        // Polling goes on whatever the handlers do, so Kafka would never give the partitions to a working member.
        if (backlog.stuckFor().compareTo(maxPollInterval) > 0) {
            leaveGroup();
            Thread.sleep(POLL.toMillis());
            return;
        }
        if (!subscribed) {
            membership = JOINING;
            var topics = Stream.concat(properties.options().topics().stream(), Stream.of(properties.replayTopic()));
            consumer.subscribe(topics.toList(), this);
            subscribed = true;
        }
        // A start is committed before its first handler runs, which may kill the process.
        if (assignments.step()) {
            commitInBackground();
        }
        fetcher.limit(assignments::mayFetch);
        fetch();
        if (System.nanoTime() - lastCommit >= COMMIT_INTERVAL.toNanos()) {
            lastCommit = System.nanoTime();
            commitInBackground();
            // The client reports a lost cluster only in its log.
            connected = consumer.metrics().entrySet().stream().noneMatch(it ->
                    it.getKey().name().equals("connection-count") && it.getValue().metricValue().equals(0.0));
        }
    }

    private void leaveGroup() {
        if (subscribed) {
            log.error("every handler has run for longer than max.poll.interval.ms; leaving the group until one ends");
            consumer.unsubscribe();
            subscribed = false;
            lags = Map.of();
            membership = "it has left the group, because every handler is stuck";
        }
    }

    /** The client does not reset an offset by itself, so that deleted records cannot be skipped unnoticed. */
    private void fetch() {
        try {
            fetcher.fetch(assignments.isStarting() ? STARTING_POLL : POLL, assignments::assignment);
        } catch (NoOffsetForPartitionException e) {
            consumer.seekToBeginning(e.partitions());
        } catch (OffsetOutOfRangeException e) {
            var divergent = e instanceof LogTruncationException truncation
                    ? truncation.divergentOffsets() : Map.<TopicPartition, OffsetAndMetadata>of();
            consumer.beginningOffsets(e.partitions(), KAFKA_TIMEOUT).forEach((partition, start) ->
                    reset(partition, e.offsetOutOfRangePartitions().get(partition), start, divergent.get(partition)));
        }
    }

    private void reset(TopicPartition partition, long wanted, long start, OffsetAndMetadata divergent) {
        if (wanted < start) {
            assignments.onDeleted(partition, wanted, start);
        } else {
            log.warn("{} has lost its end or was created anew, so the consumer goes back from offset {}; "
                    + "the inbox skips what was applied", partition, wanted);
            fetcher.seek(partition, divergent != null ? divergent : new OffsetAndMetadata(start));
        }
    }

    private void commitInBackground() {
        var measured = new HashMap<TopicPartition, Long>();
        for (TopicPartition partition : consumer.assignment()) {
            long next = assignments.hasStarted(partition) ? fetcher.next(partition) : Position.NONE;
            if (next != Position.NONE) {
                consumer.currentLag(partition).ifPresent(unfetched ->
                        measured.put(partition, Math.max(0, unfetched + next - fetcher.finished(partition))));
            }
        }
        lags = measured;
        Map<TopicPartition, OffsetAndMetadata> offsets = offsets(consumer.assignment(), false);
        offsets.entrySet().removeAll(committed.entrySet());
        if (!offsets.isEmpty()) {
            committed.putAll(offsets);
            Detail sent = detail;
            consumer.commitAsync(offsets, (ignored, failure) -> {
                if (failure != null) {
                    offsets.keySet().forEach(committed::remove);
                    if (failure instanceof OffsetMetadataTooLarge && detail == sent && sent != Detail.NOTHING) {
                        detail = Detail.values()[sent.ordinal() + 1];
                    }
                    log.debug("cannot commit offsets, retrying: {}", failure.toString());
                }
            });
        }
    }

    /** Returns where a new owner would start. A last commit has no report, which must not outlast its owner. */
    private Map<TopicPartition, OffsetAndMetadata> offsets(Collection<TopicPartition> partitions, boolean last) {
        var offsets = new HashMap<TopicPartition, OffsetAndMetadata>();
        if (assignments.isStopped()) {
            return offsets;
        }
        Map<TopicPartition, Snapshot> snapshots = backlog.snapshots();
        for (TopicPartition partition : partitions) {
            Assignment assignment = assignments.assignment(partition);
            long offset = assignment == null ? fetcher.finished(partition) : assignments.committable(assignment);
            if (offset == Position.NONE) {
                continue;
            }
            Snapshot snapshot = snapshots.get(partition);
            Delivery first = snapshot == null ? null : snapshot.oldest();
            String mark = assignment == null ? ""
                    : Position.mark(properties.options().continueOnLoss() ? Position.NONE : offset, assignment.assigned,
                            assignment.topicId);
            String fields = mark + (assignment == null || last ? "" : Position.owned());
            String metadata = switch (detail) {
                case REPORT, NAMES -> first == null || last || detail == Detail.NAMES
                        ? Reports.plain(properties.deadTopic(), fields)
                        : Reports.metadata(properties.deadTopic(), fields, snapshot);
                case MARK -> Reports.bare(mark);
                case NOTHING -> "";
            };
            offsets.put(partition, new OffsetAndMetadata(offset,
                    first != null && first.record.offset() == offset ? first.record.leaderEpoch() : Optional.empty(),
                    metadata));
        }
        return offsets;
    }

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
        latest.commit(consumer);
        membership = null;
        partitions.forEach(partition -> parked.forget(partition.topic()));
        partitions.stream().filter(it -> !it.topic().equals(properties.replayTopic())).forEach(assignments::add);
        log.info("this member of the group {} reads {}", properties.group(), consumer.assignment());
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
        if (!closing) {
            try {
                backlog.leave(partitions, REVOKE_GRACE);
                commit(partitions, REVOKE_GRACE, KAFKA_TIMEOUT);
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
            }
        }
        onPartitionsLost(partitions);
    }

    @Override
    public void onPartitionsLost(Collection<TopicPartition> partitions) {
        backlog.drop(partitions);
        for (TopicPartition partition : partitions) {
            committed.remove(partition);
            assignments.remove(partition);
            fetcher.forget(partition);
        }
    }

    private void commit(Collection<TopicPartition> partitions, Duration forDatabase, Duration forKafka)
            throws InterruptedException {
        try {
            assignments.lastRound(partitions, forDatabase);
            var offsets = offsets(partitions, true);
            if (!offsets.isEmpty()) {
                consumer.commitSync(offsets, forKafka);
            }
        } catch (KafkaException e) {
            log.warn("cannot commit offsets, so the inbox will skip some events again: {}", e.toString());
        }
    }

    /**
     * Commits the offsets of the finished records, and leaves enough of the time for closing. After a failed step,
     * records may be missing from the backlog.
     */
    void finish(Duration limit) throws InterruptedException {
        closeTimeout = limit.dividedBy(4);
        commit(consumer.assignment(), closeTimeout, limit.dividedBy(3));
    }

    /** Leaves the group without committing. */
    @Override
    public void close() {
        closing = true;
        backlog.dropAll();
        if (CLOSE_OPTIONS == null) {
            consumer.close(closeTimeout);
        } else {
            Object options = invokeMethod(getMethod(CLOSE_OPTIONS, "timeout", Duration.class), null, closeTimeout);
            invokeMethod(getMethod(Consumer.class, "close", CLOSE_OPTIONS), consumer, options);
        }
    }
}
