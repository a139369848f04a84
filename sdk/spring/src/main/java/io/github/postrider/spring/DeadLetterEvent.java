package io.github.postrider.spring;

import org.apache.kafka.clients.consumer.ConsumerRecord;

/**
 * Is published in the application after a dead letter has been stored. A listener's failure changes nothing.
 *
 * @param eventId the event's id, or null if it has none
 * @param type the event's type, or null if it has none
 * @param error what the handler threw, or else why the event was refused. Its message can quote the payload.
 */
public record DeadLetterEvent(
        String eventId, String type, ConsumerRecord<byte[], byte[]> record, Throwable error, String group) {
    @Override
    public String toString() {
        return "dead letter of event " + eventId;
    }
}
