package io.github.postrider.spring.internal.kafka;

import static java.util.stream.Collectors.toMap;

import io.github.postrider.spring.internal.inbox.Originals.End;
import io.github.postrider.spring.internal.kafka.Admission.History;
import io.github.postrider.spring.internal.position.Position;
import io.github.postrider.spring.internal.position.Position.Mark;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ListOffsetsResult;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.errors.GroupIdNotFoundException;
import org.apache.kafka.common.errors.UnknownTopicOrPartitionException;

/** Asks Kafka about partitions without waiting. Each has its own answer, so one without a leader delays no other. */
public record Logs(Admin admin, String group) implements AutoCloseable {
    CompletableFuture<End> end(TopicPartition partition) {
        var missing = CompletableFuture.completedFuture(new End("", Position.NONE));
        return future(admin.describeTopics(List.of(partition.topic())).topicNameValues().get(partition.topic()))
                .thenCompose(topic -> partition.partition() >= topic.partitions().size() ? missing
                        : future(list(List.of(partition), OffsetSpec.latest()).partitionResult(partition))
                                .thenApply(end -> new End(hex(topic.topicId()), end.offset())))
                .exceptionallyCompose(error -> error.getCause() instanceof UnknownTopicOrPartitionException ? missing
                        : CompletableFuture.failedFuture(error));
    }

    Map<TopicPartition, CompletableFuture<PartitionOffsets>> describe(Collection<TopicPartition> partitions) {
        var ids = ids(partitions);
        var starts = list(partitions, OffsetSpec.earliest());
        var ends = list(partitions, OffsetSpec.latest());
        var offsets = future(admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata());
        return partitions.stream().collect(toMap(partition -> partition, partition -> {
            var id = ids.get(partition.topic());
            var start = future(starts.partitionResult(partition));
            var end = future(ends.partitionResult(partition));
            return CompletableFuture.allOf(id, start, end, offsets).thenApply(done -> new PartitionOffsets(
                    id.join(), start.join().offset(), end.join().offset(), offsets.join().get(partition)));
        }));
    }

    /** A topic that does not exist yet has no history. */
    CompletableFuture<History> history(Set<String> topics) {
        var cluster = future(admin.describeCluster().clusterId());
        // Some brokers answer for a new group with an error. The client would log that of dev's at each first start.
        var none = CompletableFuture.completedFuture(Map.<TopicPartition, OffsetAndMetadata>of());
        var offsets = cluster.thenCompose(id -> Admission.DEV_CLUSTER.equals(id) ? none
                        : future(admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata()))
                .exceptionallyCompose(error -> error.getCause() instanceof GroupIdNotFoundException ? none
                        : CompletableFuture.failedFuture(error));
        var ids = new ConcurrentHashMap<String, String>();
        var described = idsOf(topics).entrySet().stream().map(topic -> topic.getValue()
                .thenAccept(id -> ids.put(topic.getKey(), id)).exceptionallyCompose(error ->
                        error.getCause() instanceof UnknownTopicOrPartitionException
                                ? CompletableFuture.completedFuture(null) : CompletableFuture.failedFuture(error)));
        return CompletableFuture.allOf(Stream.concat(described, Stream.of(cluster, offsets))
                .toArray(CompletableFuture<?>[]::new)).thenApply(done -> new History(cluster.join(), ids,
                        offsets.join().entrySet().stream().anyMatch(it ->
                                isSaved(it.getValue(), ids.get(it.getKey().topic())))));
    }

    private static boolean isSaved(OffsetAndMetadata offset, String topicId) {
        return offset != null && topicId != null && Mark.of(offset.metadata(), offset.offset(), topicId) == Mark.SAVED;
    }

    /** Returns the id of each of their topics. */
    Map<String, CompletableFuture<String>> ids(Collection<TopicPartition> partitions) {
        return idsOf(partitions.stream().map(TopicPartition::topic).distinct().toList());
    }

    private Map<String, CompletableFuture<String>> idsOf(Collection<String> topics) {
        var ids = new HashMap<String, CompletableFuture<String>>();
        admin.describeTopics(topics).topicNameValues()
                .forEach((topic, described) -> ids.put(topic, future(described).thenApply(it -> hex(it.topicId()))));
        return ids;
    }

    public static String hex(Uuid id) {
        return id == null || id.equals(Uuid.ZERO_UUID) ? ""
                : "%016x%016x".formatted(id.getMostSignificantBits(), id.getLeastSignificantBits());
    }

    private ListOffsetsResult list(Collection<TopicPartition> partitions, OffsetSpec which) {
        return admin.listOffsets(partitions.stream().collect(toMap(partition -> partition, partition -> which)));
    }

    private static <T> CompletableFuture<T> future(KafkaFuture<T> answer) {
        return answer.toCompletionStage().toCompletableFuture();
    }

    @Override
    public void close() {
        admin.close(Duration.ZERO);
    }
}
