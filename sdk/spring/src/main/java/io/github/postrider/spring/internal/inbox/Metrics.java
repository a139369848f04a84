package io.github.postrider.spring.internal.inbox;

import io.github.postrider.spring.internal.backlog.Delivery;
import java.util.Map;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.common.TopicPartition;

/** The consumer's metrics. By itself it drops them, for a service without Micrometer. */
public class Metrics {
    public boolean isEnabled() {
        return false;
    }

    public void attempted(Delivery delivery, String result, long nanos) {}

    public void gaveUp(Delivery delivery, String deadLetterClass) {}

    /** Sets the gauges, and removes those of other partitions and topics. */
    public void show(boolean up, Map<TopicPartition, Long> lags, Map<String, Long> blockedKeys) {}

    /** Exports the client's own metrics until the result is run. */
    public Runnable bind(Consumer<byte[], byte[]> client) {
        return () -> {};
    }
}
