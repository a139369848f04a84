package io.github.postrider.spring;

import io.github.postrider.spring.Partition.Snapshot;
import io.github.postrider.spring.PostriderConsumer.Deleted;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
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
import org.slf4j.LoggerFactory;

/**
 * One membership of the consumer group: fetching, pausing, rebalances and offsets. Only the polling thread calls it.
 *
 * <p>Spring's listener container is not used, because it runs handlers on the polling thread. One that hangs would
 * stop the member's other partitions, and keep it from leaving the group.
 */
final class Member implements ConsumerRebalanceListener, AutoCloseable {
    private static final Logger log = LoggerFactory.getLogger(Member.class);
    // All partitions together hold about this much, plus one poll's records.
    private static final long PREFETCH_BYTES = 32 << 20;
    private static final long PARTITION_BYTES = 4 << 20;
    // With the records that wait behind their keys, they may hold this much.
    private static final long WAITING_BYTES = 64 << 20;
    private static final Duration POLL = Duration.ofMillis(100);
    private static final Duration COMMIT_INTERVAL = Duration.ofMillis(500);
    // A revocation waits this long for running handlers, so that the next owner does not repeat their events.
    private static final Duration REVOKE_GRACE = Duration.ofSeconds(3);
    private static final Duration KAFKA_TIMEOUT = Duration.ofSeconds(5);
    private static final String JOINING = "it has not joined its group yet";

    private final Consumer<byte[], byte[]> consumer;
    private final PostriderProperties properties;
    private final Backlog backlog;
    private final Parked parked;
    private final Duration maxPollInterval;
    private final java.util.function.Consumer<Deleted> onDeleted;
    private final Map<TopicPartition, OffsetAndMetadata> committed = new HashMap<>();
    private long lastCommit = System.nanoTime();
    private boolean subscribed;
    private boolean closing;
    private boolean metadataRefused;
    private volatile Map<TopicPartition, Long> lags = Map.of();
    private volatile String membership = JOINING;
    private volatile boolean connected = true;

    Member(Consumer<byte[], byte[]> consumer, PostriderProperties properties, Backlog backlog, Parked parked,
            Duration maxPollInterval, java.util.function.Consumer<Deleted> onDeleted) {
        this.consumer = consumer;
        this.properties = properties;
        this.backlog = backlog;
        this.parked = parked;
        this.maxPollInterval = maxPollInterval;
        this.onDeleted = onDeleted;
    }

    /** Says why the member has no partitions or cannot fetch, or returns null. Any thread may ask. */
    String error() {
        return connected ? membership : "it cannot reach Kafka";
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
            consumer.subscribe(
                    Stream.concat(properties.topics().stream(), Stream.of(properties.replayTopic())).toList(), this);
            subscribed = true;
        }
        limitPrefetch();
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

    private void limitPrefetch() {
        Set<TopicPartition> assigned = consumer.assignment();
        Set<TopicPartition> paused = consumer.paused();
        double count = Math.max(1, assigned.size());
        for (TopicPartition partition : assigned) {
            var sizes = backlog.sizes(partition);
            double fill = Math.max(sizes.fresh() / Math.min(PARTITION_BYTES, PREFETCH_BYTES / count),
                    sizes.unfinished() / (WAITING_BYTES / count));
            if (fill > 1 && !paused.contains(partition)) {
                consumer.pause(List.of(partition));
            } else if (fill <= 0.5 && paused.contains(partition)) {
                consumer.resume(List.of(partition));
            }
        }
    }

    /** The client does not reset an offset by itself, so that deleted records cannot be skipped unnoticed. */
    private void fetch() {
        try {
            var deliveries = new ArrayList<Delivery>();
            consumer.poll(POLL).forEach(record -> deliveries.add(new Delivery(record, properties.replayTopic())));
            if (!deliveries.isEmpty()) {
                backlog.add(deliveries);
            }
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
            onDeleted.accept(new Deleted(partition.topic(), partition.partition(), wanted, start - 1));
        } else {
            log.warn("{} has lost its end or was created anew, so the consumer goes back from offset {}; "
                    + "the inbox skips what was applied", partition, wanted);
        }
        consumer.seek(partition, divergent != null ? divergent : new OffsetAndMetadata(start));
    }

    private void commitInBackground() {
        Map<TopicPartition, OffsetAndMetadata> offsets = offsets(consumer.assignment(), true);
        var measured = new HashMap<TopicPartition, Long>();
        offsets.forEach((partition, done) -> consumer.currentLag(partition).ifPresent(unfetched -> measured.put(
                partition, Math.max(0, unfetched + consumer.position(partition, Duration.ZERO) - done.offset()))));
        lags = measured;
        offsets.entrySet().removeAll(committed.entrySet());
        if (!offsets.isEmpty()) {
            committed.putAll(offsets);
            consumer.commitAsync(offsets, (ignored, failure) -> {
                if (failure != null) {
                    offsets.keySet().forEach(committed::remove);
                    metadataRefused |= failure instanceof OffsetMetadataTooLarge;
                    log.debug("cannot commit offsets, retrying: {}", failure.toString());
                }
            });
        }
    }

    /** Returns where a new owner would start. A last commit has no report, which must not outlast its owner. */
    private Map<TopicPartition, OffsetAndMetadata> offsets(Collection<TopicPartition> partitions, boolean reports) {
        var offsets = new HashMap<TopicPartition, OffsetAndMetadata>();
        Map<TopicPartition, Snapshot> snapshots = backlog.snapshots();
        for (TopicPartition partition : partitions) {
            Snapshot snapshot = snapshots.get(partition);
            Delivery first = snapshot == null ? null : snapshot.oldest();
            String metadata = metadataRefused ? "" : reports && first != null
                    ? Reports.metadata(properties.deadTopic(), snapshot) : Reports.plain(properties.deadTopic());
            try {
                // The position is past any marker, so the deletion of a marker is not mistaken for a loss.
                long position = consumer.position(partition, Duration.ZERO);
                offsets.put(partition, first == null ? new OffsetAndMetadata(position, metadata)
                        : new OffsetAndMetadata(first.record.offset(), first.record.leaderEpoch(), metadata));
            } catch (KafkaException e) {
                log.trace("{} has no position yet", partition);
            }
        }
        return offsets;
    }

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
        membership = null;
        partitions.forEach(partition -> parked.forget(partition.topic()));
        log.info("this member of the group {} reads {}", properties.group(), consumer.assignment());
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
        if (!closing) {
            try {
                backlog.leave(partitions, REVOKE_GRACE);
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
            }
            commit(partitions);
        }
        onPartitionsLost(partitions);
    }

    @Override
    public void onPartitionsLost(Collection<TopicPartition> partitions) {
        backlog.drop(partitions);
        partitions.forEach(committed::remove);
    }

    private void commit(Collection<TopicPartition> partitions) {
        try {
            var offsets = offsets(partitions, false);
            if (!offsets.isEmpty()) {
                consumer.commitSync(offsets, KAFKA_TIMEOUT);
            }
        } catch (KafkaException e) {
            log.warn("cannot commit offsets, so the inbox will skip some events again: {}", e.toString());
        }
    }

    /** Commits the offsets of the finished records. After a failed step, records may be missing from the backlog. */
    void finish() {
        commit(consumer.assignment());
    }

    /** Leaves the group without committing. */
    @Override
    public void close() {
        closing = true;
        backlog.dropAll();
        consumer.close(KAFKA_TIMEOUT);
    }
}
