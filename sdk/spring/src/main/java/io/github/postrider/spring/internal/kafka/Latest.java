package io.github.postrider.spring.internal.kafka;

import static java.util.stream.Collectors.toMap;
import static java.util.stream.Collectors.toSet;

import io.github.postrider.spring.internal.base.Loggers;
import io.github.postrider.spring.internal.position.Position;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.slf4j.Logger;

/**
 * Starts a group at the end of the topics that it has never read. One commit covers all partitions of a topic, so one
 * that has no offset later is new, and is read from its start. It begins with what has been written since the
 * application's start, so that a service gets its own first events.
 */
public final class Latest {
    private static final Logger log = Loggers.named("Latest");
    private static final Duration TIMEOUT = Duration.ofSeconds(10);

    private final long since;
    private Map<String, Map<TopicPartition, Long>> ends;

    public Latest(long since) {
        this.since = since;
    }

    /** A topic with positions has been read, even if its offsets have expired or it was recreated. */
    void findEnds(Consumer<?, ?> client, Collection<String> topics, Set<Position.Row> rows) {
        if (ends != null) {
            return;
        }
        var found = new HashMap<String, Map<TopicPartition, Long>>();
        for (String topic : topics) {
            String stream = Position.Row.of(topic, "", 0).stream();
            Set<TopicPartition> partitions = rows.stream().anyMatch(row -> row.stream().equals(stream)) ? Set.of()
                    : client.partitionsFor(topic, TIMEOUT).stream()
                            .map(it -> new TopicPartition(topic, it.partition())).collect(toSet());
            if (!partitions.isEmpty() && isUnread(client, partitions)) {
                var offsets = new HashMap<>(client.endOffsets(partitions, TIMEOUT));
                client.offsetsForTimes(partitions.stream().collect(toMap(it -> it, it -> since)), TIMEOUT)
                        .forEach((partition, newer) -> offsets.merge(
                                partition, newer == null ? Long.MAX_VALUE : newer.offset(), Math::min));
                found.put(topic, offsets);
            }
        }
        ends = found;
    }

    /** Only a member may commit while the group has others, so this follows an assignment. */
    void commit(Consumer<?, ?> client) {
        if (ends == null) {
            return;
        }
        ends.forEach((topic, offsets) -> {
            if (isUnread(client, offsets.keySet())) {
                client.commitSync(offsets.entrySet().stream()
                        .collect(toMap(Map.Entry::getKey, it -> new OffsetAndMetadata(it.getValue()))), TIMEOUT);
                log.warn("the group starts at the end of {}, and will never read its earlier records", topic);
            }
        });
        ends.clear();
    }

    private static boolean isUnread(Consumer<?, ?> client, Set<TopicPartition> partitions) {
        return client.committed(partitions, TIMEOUT).values().stream().allMatch(Objects::isNull);
    }
}
