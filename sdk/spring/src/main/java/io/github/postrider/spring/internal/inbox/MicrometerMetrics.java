package io.github.postrider.spring.internal.inbox;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import io.github.postrider.spring.internal.backlog.Delivery;
import io.micrometer.core.instrument.Counter;
import io.micrometer.core.instrument.Gauge;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.Tags;
import io.micrometer.core.instrument.Timer;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.LongStream;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.common.TopicPartition;
import org.springframework.context.ApplicationContext;
import org.springframework.kafka.core.MicrometerConsumerListener;

/** Exports the metrics that the shipped alerts and dashboard read, under the names and buckets of the Go library. */
public final class MicrometerMetrics extends Metrics {
    private static final Duration[] BUCKETS = LongStream.of(5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000,
            25_000, 50_000, 100_000, 300_000).mapToObj(n -> Duration.ofNanos(n * 100_000)).toArray(Duration[]::new);

    private record Series(String name, Tags tags) {}

    private final MeterRegistry registry;
    private final String group;
    private final Map<List<String>, Counter> processed = new ConcurrentHashMap<>();
    private final Map<String, Timer> durations = new ConcurrentHashMap<>();
    private final Map<Series, Gauge> gauges = new HashMap<>();
    private volatile Map<Series, Long> values = Map.of();

    private MicrometerMetrics(MeterRegistry registry, String group) {
        this.registry = registry;
        this.group = group;
    }

    public static Metrics of(ApplicationContext context, String group) {
        MeterRegistry registry = context.getBeanProvider(MeterRegistry.class).getIfUnique();
        return registry == null ? new Metrics() : new MicrometerMetrics(registry, group);
    }

    @Override
    public boolean isEnabled() {
        return true;
    }

    @Override
    public void attempted(Delivery delivery, String result, long nanos) {
        processed.computeIfAbsent(List.of(delivery.originTopic, result),
                it -> registry.counter("inbox.processed", tags(it.get(0)).and("result", result))).increment();
        durations.computeIfAbsent(delivery.originTopic, topic -> Timer.builder("inbox.process.duration")
                .tags(tags(topic)).serviceLevelObjectives(BUCKETS).register(registry)).record(nanos, NANOSECONDS);
    }

    @Override
    public void gaveUp(Delivery delivery, String deadLetterClass) {
        registry.counter("inbox.processed", tags(delivery.originTopic).and("result", "dead")).increment();
        registry.counter("inbox.dead.letter", tags(delivery.originTopic).and("class", deadLetterClass)).increment();
    }

    @Override
    public synchronized void show(boolean up, Map<TopicPartition, Long> lags, Map<String, Long> blockedKeys) {
        var shown = new HashMap<>(Map.of(new Series("inbox.up", Tags.of("group", group)), up ? 1L : 0L));
        lags.forEach((place, lag) -> shown.put(new Series("inbox.consumer.lag",
                tags(place.topic()).and("partition", String.valueOf(place.partition()))), lag));
        blockedKeys.forEach((topic, keys) -> shown.put(new Series("inbox.blocked.keys", tags(topic)), keys));
        values = shown;
        gauges.keySet().stream().filter(series -> !shown.containsKey(series)).toList()
                .forEach(series -> registry.remove(gauges.remove(series)));
        for (Series series : shown.keySet()) {
            gauges.computeIfAbsent(series, it ->
                    Gauge.builder(it.name(), () -> values.getOrDefault(it, 0L)).tags(it.tags()).register(registry));
        }
    }

    /** Spring's listener gives them the tags of the service's other consumers, as Prometheus requires. */
    @Override
    public Runnable bind(Consumer<byte[], byte[]> client) {
        var listener = new MicrometerConsumerListener<byte[], byte[]>(registry);
        listener.consumerAdded("postrider", client);
        return () -> listener.consumerRemoved("postrider", client);
    }

    private Tags tags(String topic) {
        return Tags.of("group", group, "topic", topic);
    }
}
