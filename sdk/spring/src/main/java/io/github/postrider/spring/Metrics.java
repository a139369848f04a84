package io.github.postrider.spring;

import java.util.Map;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.common.TopicPartition;

/** The consumer's metrics. By itself it drops them, for a service without Micrometer. */
class Metrics {
    boolean isEnabled() {
        return false;
    }

    void attempted(Delivery delivery, String result, long nanos) {}

    void gaveUp(Delivery delivery, String deadLetterClass) {}

    /** Sets the gauges, and removes those of other partitions and topics. */
    void show(boolean up, Map<TopicPartition, Long> lags, Map<String, Long> blockedKeys) {}

    /** Exports the client's own metrics until the result is run. */
    Runnable bind(Consumer<byte[], byte[]> client) {
        return () -> {};
    }
}
