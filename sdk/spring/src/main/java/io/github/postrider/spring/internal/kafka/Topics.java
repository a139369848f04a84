package io.github.postrider.spring.internal.kafka;

import io.github.postrider.spring.internal.base.GroupSettings;
import io.github.postrider.spring.internal.base.Loggers;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.CreateTopicsOptions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.InvalidConfigurationException;
import org.apache.kafka.common.errors.InvalidReplicationFactorException;
import org.apache.kafka.common.errors.InvalidRequestException;
import org.apache.kafka.common.errors.PolicyViolationException;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.errors.UnknownTopicOrPartitionException;
import org.slf4j.Logger;

/** Creates missing topics. It looks first, so topics that exist need no Create ACL. */
record Topics(Admin admin, CountDownLatch stopping) implements AutoCloseable {
    private static final Logger log = Loggers.named("Topics");
    /** A dead letter is larger than its original, but hosted clusters cap the size, so these are tried in turn. */
    private static final List<Map<String, String>> DEAD_LETTER_CONFIGS = List.of(
            Map.of("cleanup.policy", "delete", "max.message.bytes", "16777216"),
            Map.of("cleanup.policy", "delete", "max.message.bytes", "2097152"),
            Map.of("cleanup.policy", "delete"));
    private static final Map<String, String> KEPT = Map.of("retention.ms", "-1", "retention.bytes", "-1");
    private static final short REPLICAS = 3;
    private static final int IN_SYNC = 2;
    private static final String MIN_IN_SYNC = "min.insync.replicas";

    private record Replication(Optional<Short> factor, Map<String, String> configs) {
        static final Replication DEFAULT = new Replication(Optional.empty(), Map.of());
    }

    void createMissing(GroupSettings properties) throws ExecutionException, InterruptedException {
        // Replaying requires both topics to have the same number of partitions.
        int count = ensureOwn(properties.deadTopic(), partitions(properties.replayTopic()), List.of(KEPT, Map.of()));
        ensureOwn(properties.replayTopic(), Optional.of(count), List.of(Map.of()));
        for (String topic : properties.options().topics()) {
            if (properties.options().createTopics()) {
                ensure(List.of(new NewTopic(topic, Optional.empty(), Optional.empty())));
            } else if (partitions(topic).isEmpty()) {
                log.warn("the topic {} does not exist, so the consumer waits for it; check {}topics",
                        topic, properties.prefix());
            }
        }
    }

    /** Returns null if Kafka does not tell within a few seconds. */
    ReplayWatch.Progress replayProgress(GroupSettings properties) {
        String name = properties.replayTopic();
        try {
            var described = admin.describeTopics(List.of(name)).allTopicNames().get(1, TimeUnit.SECONDS).get(name);
            var latest = described.partitions().stream().collect(
                    Collectors.toMap(it -> new TopicPartition(name, it.partition()), it -> OffsetSpec.latest()));
            var ends = admin.listOffsets(latest).all().get(1, TimeUnit.SECONDS);
            var done = admin.listConsumerGroupOffsets(properties.group()).partitionsToOffsetAndMetadata()
                    .get(1, TimeUnit.SECONDS);
            var offsets = ends.keySet().stream().map(done::get).filter(Objects::nonNull).toList();
            return new ReplayWatch.Progress(ends.values().stream().mapToLong(end -> end.offset()).sum(),
                    offsets.stream().mapToLong(it -> it.offset()).sum(),
                    offsets.stream().anyMatch(it -> Reports.awaitsOriginal(it.metadata())));
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            return null;
        } catch (ExecutionException | TimeoutException e) {
            return null;
        }
    }

    /** Returns the topic's number of partitions. */
    private int ensureOwn(String name, Optional<Integer> count, List<Map<String, String>> retentions)
            throws ExecutionException, InterruptedException {
        Optional<Integer> found = partitions(name);
        if (found.isPresent()) {
            return found.get();
        }
        var choices = new ArrayList<NewTopic>();
        for (Replication replication : replications(name)) {
            for (Map<String, String> retention : retentions) {
                for (Map<String, String> size : DEAD_LETTER_CONFIGS) {
                    var configs = new HashMap<>(size);
                    configs.putAll(retention);
                    configs.putAll(replication.configs());
                    choices.add(new NewTopic(name, count, replication.factor()).configs(configs));
                }
            }
        }
        return ensure(choices);
    }

    /** Three replicas, two of them in sync, where three brokers have lower defaults; then the defaults. */
    private List<Replication> replications(String name) throws ExecutionException, InterruptedException {
        if (await(admin.describeCluster().nodes()).size() < REPLICAS) {
            return List.of(Replication.DEFAULT);
        }
        int factor = 0;
        int inSync = 0;
        try { // Asking what a topic would get needs no ACL on the cluster.
            var answer = admin.createTopics(List.of(new NewTopic(name, Optional.of(1), Optional.empty())),
                    new CreateTopicsOptions().validateOnly(true));
            factor = await(answer.replicationFactor(name));
            ConfigEntry entry = await(answer.config(name)).get(MIN_IN_SYNC);
            inSync = entry == null || entry.value() == null ? 0 : Integer.parseInt(entry.value());
        } catch (ExecutionException e) {
            log.debug("the cluster does not tell its defaults for {}, so they count as low", name, e);
        }
        var durable = new Replication(factor < REPLICAS ? Optional.of(REPLICAS) : Optional.empty(),
                inSync < IN_SYNC ? Map.of(MIN_IN_SYNC, String.valueOf(IN_SYNC)) : Map.of());
        return durable.equals(Replication.DEFAULT) ? List.of(durable) : List.of(durable, Replication.DEFAULT);
    }

    /** Creates a missing topic in the first form that the cluster allows, and returns its number of partitions. */
    private int ensure(List<NewTopic> choices) throws ExecutionException, InterruptedException {
        String name = choices.get(0).name();
        Optional<Integer> found = partitions(name);
        int choice = 0;
        while (found.isEmpty()) {
            try {
                await(admin.createTopics(List.of(choices.get(choice))).all());
            } catch (ExecutionException e) {
                if (refusesConfig(e.getCause()) && choice + 1 < choices.size()) {
                    choice++;
                } else if (!(e.getCause() instanceof TopicExistsException)) {
                    throw e;
                }
            }
            // A new topic, ours or another replica's, takes a moment to reach every broker's metadata.
            pause(100);
            found = partitions(name);
        }
        return found.get();
    }

    /** In newer clients, a missing ACL is an InvalidConfigurationException too, which no smaller size would cure. */
    private static boolean refusesConfig(Throwable error) {
        return error instanceof PolicyViolationException || error instanceof InvalidRequestException
                || error instanceof InvalidReplicationFactorException
                || error.getClass() == InvalidConfigurationException.class;
    }

    private Optional<Integer> partitions(String name) throws ExecutionException, InterruptedException {
        try {
            var described = await(admin.describeTopics(List.of(name)).allTopicNames());
            return Optional.of(described.get(name).partitions().size());
        } catch (ExecutionException e) {
            if (e.getCause() instanceof UnknownTopicOrPartitionException) {
                return Optional.empty();
            }
            throw e;
        }
    }

    private <T> T await(Future<T> answer) throws ExecutionException, InterruptedException {
        while (!answer.isDone()) {
            pause(10);
        }
        return answer.get();
    }

    private void pause(long millis) throws InterruptedException {
        if (stopping.await(millis, TimeUnit.MILLISECONDS)) {
            throw new CancellationException("the consumer is stopping");
        }
    }

    @Override
    public void close() {
        admin.close(Duration.ZERO);
    }
}
