package io.github.postrider.spring;

import java.time.Instant;
import org.apache.kafka.clients.consumer.ConsumerRecord;

/**
 * Applies the events of one type, for {@code postrider.group}, as an alternative to {@link PostriderHandler}. Declare
 * each handler as a bean:
 *
 * <pre>{@code
 * return new EventHandler<>("UserRenamed", UserRenamed.class, event -> users.rename(event.payload()));
 * }</pre>
 *
 * The action runs in the transaction that records the event in the inbox, so its changes commit once. Anything outside
 * that transaction, such as an HTTP call, {@code @Async} or {@code REQUIRES_NEW}, can happen again.
 */
public record EventHandler<T>(String type, Class<T> payloadType, Action<T> action) {
    /**
     * What a handler receives. A replayed dead letter has the topic, partition, offset and time of its original.
     *
     * @param payload it has passed Bean Validation if the service has that, and is null only if it is marked Nullable
     * @param time the record's timestamp
     * @param attempt a restart, a rebalance or a replay begins again at 1
     */
    public record Event<T>(String id, T payload, ConsumerRecord<byte[], byte[]> record, String type, String topic,
            int partition, long offset, Instant time, int attempt) {}

    @FunctionalInterface
    public interface Action<T> {
        /** Any exception rolls back. Throw {@link PermanentException} if a retry cannot help. */
        void apply(Event<T> event) throws Exception;
    }
}
