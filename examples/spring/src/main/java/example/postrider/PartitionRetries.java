package example.postrider;

import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.springframework.kafka.listener.CommonErrorHandler;
import org.springframework.kafka.listener.MessageListenerContainer;
import org.springframework.kafka.listener.RecordInterceptor;

/**
 * The container's error handler. It rewinds to the failed record and pauses only that partition, whereas
 * DefaultErrorHandler would sleep or pause them all. It never skips a record.
 *
 * <p>Everything runs on the consumer's thread, so no timer can race with a rebalance.
 */
final class PartitionRetries implements CommonErrorHandler, RecordInterceptor<byte[], byte[]> {
    private static final Duration FIRST_PAUSE = Duration.ofMillis(100);
    private static final Duration MAX_PAUSE = Duration.ofSeconds(5);

    /** The history of the record at which a partition waits. */
    static final class Retry {
        int attempts;
        /** How long the handler has been failing, without outages. */
        Duration spent = Duration.ZERO;
        CompletableFuture<?> deadLetter;

        private final long offset;
        private long failedAt;
        private boolean counting;

        private Retry(long offset) {
            this.offset = offset;
        }

        private Duration pause() {
            Duration pause = FIRST_PAUSE.multipliedBy(1L << Math.min(attempts - 1, 10));
            return pause.compareTo(MAX_PAUSE) < 0 ? pause : MAX_PAUSE;
        }

        private Duration sinceFailure() {
            return Duration.ofNanos(System.nanoTime() - failedAt);
        }
    }

    private final ThreadLocal<Map<TopicPartition, Retry>> waiting = ThreadLocal.withInitial(HashMap::new);

    Retry failed(ConsumerRecord<?, ?> record, Failure failure) {
        Retry retry = waiting.get().compute(partition(record),
                (partition, old) -> old != null && old.offset == record.offset() ? old : new Retry(record.offset()));
        boolean counts = failure.kind == Failure.Kind.RETRIABLE;
        if (retry.counting) {
            retry.spent = retry.spent.plus(counts ? retry.sinceFailure() : retry.pause());
        }
        retry.counting = counts;
        retry.failedAt = System.nanoTime();
        retry.attempts++;
        return retry;
    }

    @Override
    public void success(ConsumerRecord<byte[], byte[]> record, Consumer<byte[], byte[]> consumer) {
        waiting.get().remove(partition(record));
    }

    /** The container drops the rest of the poll, so every partition in it is rewound. The failed record is first. */
    @Override
    public void handleRemaining(Exception error, List<ConsumerRecord<?, ?>> records, Consumer<?, ?> consumer,
            MessageListenerContainer container) {
        var firstOffsets = new HashMap<TopicPartition, Long>();
        records.forEach(record -> firstOffsets.putIfAbsent(partition(record), record.offset()));
        firstOffsets.forEach(consumer::seek);
        TopicPartition failed = partition(records.get(0));
        consumer.pause(List.of(failed));
        // The console finds a waiting event by the group's offset, and this partition may have none yet.
        consumer.commitAsync(Map.of(failed, new OffsetAndMetadata(records.get(0).offset())), (offsets, ignored) -> {});
    }

    /** The container calls this before each poll. */
    @Override
    public void setupThreadState(Consumer<?, ?> consumer) {
        for (TopicPartition partition : consumer.paused()) {
            Retry retry = waiting.get().get(partition);
            if (retry == null || retry.sinceFailure().compareTo(retry.pause()) >= 0) {
                consumer.resume(List.of(partition));
            }
        }
    }

    @Override
    public void onPartitionsAssigned(Consumer<?, ?> consumer, Collection<TopicPartition> partitions, Runnable paused) {
        waiting.get().keySet().removeAll(partitions);
    }

    @Override
    public void handleOtherException(
            Exception error, Consumer<?, ?> consumer, MessageListenerContainer container, boolean batch) {
        logger().warn(error, "cannot poll Kafka or commit offsets; retrying");
    }

    @Override
    public boolean seeksAfterHandling() {
        return true;
    }

    /** The default would commit the failed record's offset. */
    @Override
    public boolean isAckAfterHandle() {
        return false;
    }

    @Override
    public ConsumerRecord<byte[], byte[]> intercept(
            ConsumerRecord<byte[], byte[]> record, Consumer<byte[], byte[]> consumer) {
        return record;
    }

    private static TopicPartition partition(ConsumerRecord<?, ?> record) {
        return new TopicPartition(record.topic(), record.partition());
    }
}
