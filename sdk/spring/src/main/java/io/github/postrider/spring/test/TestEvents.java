package io.github.postrider.spring.test;

import java.time.Instant;
import java.util.List;
import java.util.Map;

/**
 * Lets a test see the events that its code wrote, and deliver them to its handlers, without Kafka or a relay. Any
 * {@code @SpringBootTest} can autowire it.
 */
public interface TestEvents {
    /**
     * A row of outbox_events.
     *
     * @param key the record's key
     * @param headers the row's own, without those that the relay adds
     * @param payload null for a tombstone
     */
    record Written(String id, String type, String key, Map<String, String> headers, byte[] payload) {}

    /** Returns the events that the test can see, oldest first, whether or not they are due or sent. */
    List<Written> written();

    /** Returns the decoded payloads of the written events of one type. */
    <T> List<T> written(String type, Class<T> payloadType);

    /**
     * Passes the written events through the inbox to the handlers of each group, and returns how many it has applied.
     *
     * <p>It also delivers the events that those handlers write. It skips any that have no handler, are not due, or have
     * been applied. In a {@code @Transactional} test each event gets a savepoint, and nothing is committed. Otherwise
     * each gets a transaction. A handler's exception undoes its event, and is thrown.
     */
    int deliver();

    /** Delivers to one group. Any other name gets the handlers of {@code postrider.group}, and an empty inbox. */
    int deliver(String group);

    /**
     * Also delivers the events that are scheduled up to a time, in the order in which they are due. Those that their
     * handlers schedule wait for the next call.
     */
    int deliverUntil(Instant time);
}
