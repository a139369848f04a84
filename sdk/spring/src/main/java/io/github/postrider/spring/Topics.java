package io.github.postrider.spring;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.errors.InvalidConfigurationException;
import org.apache.kafka.common.errors.InvalidRequestException;
import org.apache.kafka.common.errors.PolicyViolationException;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.errors.UnknownTopicOrPartitionException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Creates missing topics. It looks first, so topics that exist need no Create ACL. */
record Topics(Admin admin, CountDownLatch stopping) implements AutoCloseable {
    private static final Logger log = LoggerFactory.getLogger(Topics.class);
    /** A dead letter is larger than its original, but hosted clusters cap the size, so these are tried in turn. */
    private static final List<Map<String, String>> DEAD_LETTER_CONFIGS = List.of(
            Map.of("cleanup.policy", "delete", "max.message.bytes", "16777216"),
            Map.of("cleanup.policy", "delete", "max.message.bytes", "2097152"),
            Map.of("cleanup.policy", "delete"));

    void createMissing(PostriderProperties properties) throws ExecutionException, InterruptedException {
        // Replaying requires both topics to have the same number of partitions.
        int count = ensure(properties.deadTopic(), partitions(properties.replayTopic()), DEAD_LETTER_CONFIGS);
        ensure(properties.replayTopic(), Optional.of(count), DEAD_LETTER_CONFIGS);
        for (String topic : properties.topics()) {
            if (properties.createTopics()) {
                ensure(topic, Optional.empty(), List.of(Map.of()));
            } else if (partitions(topic).isEmpty()) {
                log.warn("the topic {} does not exist, so the consumer waits for it; check postrider.topics", topic);
            }
        }
    }

    /** Returns the topic's number of partitions. */
    private int ensure(String name, Optional<Integer> count, List<Map<String, String>> configs)
            throws ExecutionException, InterruptedException {
        Optional<Integer> found = partitions(name);
        int choice = 0;
        while (found.isEmpty()) {
            try {
                var topic = new NewTopic(name, count, Optional.empty()).configs(configs.get(choice));
                await(admin.createTopics(List.of(topic)).all());
            } catch (ExecutionException e) {
                if (refusesConfig(e.getCause()) && choice + 1 < configs.size()) {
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
