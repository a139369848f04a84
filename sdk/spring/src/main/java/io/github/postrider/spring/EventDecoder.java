package io.github.postrider.spring;

import java.lang.reflect.Type;
import org.apache.kafka.clients.consumer.ConsumerRecord;

/**
 * Reads records that the starter does not understand by itself, such as Avro, or those with an id in another header.
 * Declare one as a bean, and override what differs. Several threads may call it at once. A replayed dead letter has the
 * topic, partition and offset of its original.
 */
public interface EventDecoder {
    /**
     * Returns the event's id, which must be unique in all of the group's topics, or null for the usual one. An
     * exception makes the record a dead letter at once.
     */
    default String id(ConsumerRecord<byte[], byte[]> record) {
        return null;
    }

    /** Returns the event's type, or null for the usual one. An exception makes the record a dead letter at once. */
    default String type(ConsumerRecord<byte[], byte[]> record) {
        return null;
    }

    /**
     * Returns the payload as the handler's type, or JSON as a {@code byte[]}, or null for a tombstone. An exception is
     * retried as a handler's is, unless it is a {@link PermanentException}.
     */
    default Object decode(ConsumerRecord<byte[], byte[]> record, Type payloadType) throws Exception {
        return record.value();
    }
}
