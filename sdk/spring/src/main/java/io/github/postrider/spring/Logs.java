package io.github.postrider.spring;

import static java.util.stream.Collectors.toMap;

import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ListOffsetsResult;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.KafkaFuture;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.Uuid;

/** Asks Kafka about partitions without waiting. Each has its own answer, so one without a leader delays no other. */
record Logs(Admin admin, String group) implements AutoCloseable {
    /** The id is in hex, or empty if Kafka has no topic ids. The group's offset is null if there is none. */
    record Log(String topicId, long start, long end, OffsetAndMetadata committed) {}

    Map<TopicPartition, CompletableFuture<Log>> describe(Collection<TopicPartition> partitions) {
        var ids = ids(partitions);
        var starts = list(partitions, OffsetSpec.earliest());
        var ends = list(partitions, OffsetSpec.latest());
        var offsets = future(admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata());
        return partitions.stream().collect(toMap(partition -> partition, partition -> {
            var id = ids.get(partition.topic());
            var start = future(starts.partitionResult(partition));
            var end = future(ends.partitionResult(partition));
            return CompletableFuture.allOf(id, start, end, offsets).thenApply(done ->
                    new Log(id.join(), start.join().offset(), end.join().offset(), offsets.join().get(partition)));
        }));
    }

    /** Returns the id of each of their topics. */
    Map<String, CompletableFuture<String>> ids(Collection<TopicPartition> partitions) {
        var ids = new HashMap<String, CompletableFuture<String>>();
        admin.describeTopics(partitions.stream().map(TopicPartition::topic).distinct().toList()).topicNameValues()
                .forEach((topic, described) -> ids.put(topic, future(described).thenApply(it -> hex(it.topicId()))));
        return ids;
    }

    static String hex(Uuid id) {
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
