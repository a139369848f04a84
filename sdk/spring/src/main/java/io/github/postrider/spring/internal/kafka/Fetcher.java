package io.github.postrider.spring.internal.kafka;

import io.github.postrider.spring.internal.backlog.Backlog;
import io.github.postrider.spring.internal.backlog.Delivery;
import io.github.postrider.spring.internal.base.Loggers;
import io.github.postrider.spring.internal.position.Position;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Function;
import java.util.function.Predicate;
import java.util.regex.Pattern;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RecordDeserializationException;
import org.apache.kafka.common.errors.SerializationException;
import org.apache.kafka.common.header.Headers;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.slf4j.Logger;
import org.springframework.core.NestedExceptionUtils;

/** Fetches records into the backlog, within a bound on memory. One that cannot be read stops only its partition. */
final class Fetcher {
    /** The client unpacks this many before their size is known. */
    static final int POLL_RECORDS = 10;

    private static final Logger log = Loggers.named("Intake");
    // Records that only wait for their turn get this much in a partition, and half of the budget in all.
    private static final long PARTITION_BYTES = 4 << 20;
    // When waiting keys have taken the whole budget, the other partitions go on with this part of their share.
    private static final int RESERVE = 8;
    // Small records are polled until they add up to this, so that they do not pay for the other work of a step.
    private static final long STEP_BYTES = 512 << 10;
    // Something else may have filled the heap.
    private static final Duration READ_AGAIN = Duration.ofMinutes(1);
    // Only the messages of these errors have the partition.
    private static final Pattern CULPRIT = Pattern.compile(
            "(?:next record from|corrupt message .* topic-partition) (\\S+)-(\\d+)");

    /** After an Error here, the client would pass over the record. After an exception, it stays there. */
    static final class Bytes extends ByteArrayDeserializer {
        @Override
        public byte[] deserialize(String topic, Headers headers, ByteBuffer data) {
            try {
                return super.deserialize(topic, headers, data);
            } catch (OutOfMemoryError e) {
                throw new SerializationException(e);
            }
        }
    }

    private record Unreadable(long offset, String error, long since, boolean retrying) {}

    private final Consumer<byte[], byte[]> consumer;
    private final String replayTopic;
    private final Backlog backlog;
    private final long budget;
    private final Map<TopicPartition, Unreadable> unreadable = new ConcurrentHashMap<>();

    Fetcher(Consumer<byte[], byte[]> consumer, String replayTopic, Backlog backlog, long budget) {
        this.consumer = consumer;
        this.replayTopic = replayTopic;
        this.backlog = backlog;
        this.budget = budget;
    }

    /** Names a record that cannot be read, or returns null. Any thread may ask. */
    String error() {
        return unreadable.values().stream().map(Unreadable::error).findFirst().orElse(null);
    }

    /** Returns the offset before which everything is finished, or NONE if the client does not know it just now. */
    long finished(TopicPartition partition) {
        Delivery oldest = backlog.oldest(partition);
        return oldest != null ? oldest.record.offset() : next(partition);
    }

    /** Returns the next unread offset or NONE. It is past any marker, whose deletion is therefore no loss. */
    long next(TopicPartition partition) {
        try {
            return isStopped(partition) ? unreadable.get(partition).offset()
                    : consumer.position(partition, Duration.ZERO);
        } catch (KafkaException e) {
            return Position.NONE;
        }
    }

    /** Fetches nothing until a seek. The offset keeps the client from looking for one itself. */
    void suspend(TopicPartition partition) {
        consumer.pause(List.of(partition));
        consumer.seek(partition, 0);
    }

    void seek(TopicPartition partition, OffsetAndMetadata offset) {
        forget(partition);
        consumer.seek(partition, offset);
    }

    void forget(TopicPartition partition) {
        unreadable.remove(partition);
    }

    /** Pauses and resumes partitions. */
    void limit(Predicate<TopicPartition> mayFetch) {
        List.copyOf(unreadable.keySet()).forEach(this::readAgain);
        Set<TopicPartition> assigned = consumer.assignment();
        Set<TopicPartition> paused = consumer.paused();
        double count = Math.max(1, assigned.size());
        // With large records, one poll for each of many partitions would be too much.
        boolean full = backlog.hasWorkBeyond(budget);
        boolean spent = backlog.bytes() > budget;
        for (TopicPartition partition : assigned) {
            var sizes = backlog.sizes(partition);
            double fill = sizes.fresh() / Math.min(PARTITION_BYTES, budget / 2 / count);
            boolean hasTooMuch = fill > 1 || (spent && sizes.unfinished() > budget / count / RESERVE);
            if (hasTooMuch || full || isStopped(partition) || !mayFetch.test(partition)) {
                if (!paused.contains(partition)) {
                    consumer.pause(List.of(partition));
                }
            } else if (fill <= 0.5 && paused.contains(partition)) {
                consumer.resume(List.of(partition));
            }
        }
    }

    void fetch(Duration wait, Function<TopicPartition, Assignment> assignments) {
        long bytes = 0;
        for (boolean more = true; more; ) {
            ConsumerRecords<byte[], byte[]> records = poll(bytes == 0 ? wait : Duration.ZERO);
            var deliveries = new ArrayList<Delivery>();
            for (TopicPartition partition : records.partitions()) {
                if (!isStopped(partition)) {
                    Assignment assignment = assignments.apply(partition);
                    records.records(partition).forEach(it -> deliveries.add(new Delivery(it, replayTopic, assignment)));
                }
            }
            if (!deliveries.isEmpty()) {
                backlog.add(deliveries);
            }
            bytes += deliveries.stream().mapToLong(delivery -> delivery.size).sum();
            more = deliveries.size() >= POLL_RECORDS && bytes < STEP_BYTES;
        }
    }

    private ConsumerRecords<byte[], byte[]> poll(Duration wait) {
        try {
            return consumer.poll(wait);
        } catch (KafkaException e) {
            if (!stop(e)) {
                throw e;
            }
        }
        // Only while the partition is not paused does the client drop what it has unpacked.
        var records = poll(Duration.ZERO);
        consumer.pause(unreadable.keySet().stream().filter(this::isStopped).toList());
        return records;
    }

    /** Stops the partition that the exception names, or returns false. */
    private boolean stop(KafkaException exception) {
        var named = CULPRIT.matcher(String.valueOf(exception.getMessage()));
        TopicPartition partition = exception instanceof RecordDeserializationException record ? record.topicPartition()
                : named.find() ? new TopicPartition(named.group(1), Integer.parseInt(named.group(2))) : null;
        long offset = partition == null || isStopped(partition) ? Position.NONE : next(partition);
        if (offset == Position.NONE) {
            return false;
        }
        Throwable cause = NestedExceptionUtils.getMostSpecificCause(exception);
        String error = "cannot read the record at offset " + offset + " of " + partition + ", so that partition waits: "
                + cause + "; " + (cause instanceof OutOfMemoryError ? "raise the heap's size, or " : "")
                + "to skip it, stop the group and run postrider inbox skip --group GROUP --past "
                + partition.topic() + ":" + partition.partition() + ":" + offset;
        log.error("{}", error);
        unreadable.put(partition, new Unreadable(offset, error, System.nanoTime(), false));
        consumer.seek(partition, offset + 1);
        return true;
    }

    private void readAgain(TopicPartition partition) {
        Unreadable it = unreadable.get(partition);
        if (it.retrying() && next(partition) > it.offset()) {
            forget(partition);
        } else if (!it.retrying() && System.nanoTime() - it.since() > READ_AGAIN.toNanos()) {
            consumer.seek(partition, it.offset());
            unreadable.put(partition, new Unreadable(it.offset(), it.error(), it.since(), true));
        }
    }

    private boolean isStopped(TopicPartition partition) {
        Unreadable it = unreadable.get(partition);
        return it != null && !it.retrying();
    }
}
