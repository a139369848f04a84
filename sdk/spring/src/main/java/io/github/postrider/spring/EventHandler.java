package io.github.postrider.spring;

import org.apache.kafka.clients.consumer.ConsumerRecord;

/**
 * Applies the events of one type, as an alternative to {@link PostriderHandler}. Declare each handler as a bean:
 *
 * <pre>{@code
 * return new EventHandler<>("UserRenamed", UserRenamed.class, event -> users.rename(event.payload()));
 * }</pre>
 *
 * The action runs in the transaction that records the event in the inbox, so its changes commit once. Anything outside
 * that transaction, such as an HTTP call, {@code @Async} or {@code REQUIRES_NEW}, can happen again.
 */
public record EventHandler<T>(String type, Class<T> payloadType, Action<T> action) {
    /** The payload is decoded from JSON, has passed Bean Validation if the service has that, and is never null. */
    public record Event<T>(String id, T payload, ConsumerRecord<byte[], byte[]> record) {}

    @FunctionalInterface
    public interface Action<T> {
        /** Any exception rolls back. Throw {@link PermanentException} if a retry cannot help. */
        void apply(Event<T> event) throws Exception;
    }
}
