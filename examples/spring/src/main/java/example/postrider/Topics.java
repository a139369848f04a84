package example.postrider;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.errors.InvalidConfigurationException;
import org.apache.kafka.common.errors.PolicyViolationException;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.errors.UnknownTopicOrPartitionException;

/** Creates missing topics. It looks first, so topics that exist need no Create ACL. */
final class Topics {
    /** A dead letter is larger than its original, but hosted clusters cap the size, so these are tried in turn. */
    private static final List<Map<String, String>> DEAD_LETTER_CONFIGS = List.of(
            Map.of("cleanup.policy", "delete", "max.message.bytes", "16777216"),
            Map.of("cleanup.policy", "delete", "max.message.bytes", "2097152"),
            Map.of("cleanup.policy", "delete"));

    private Topics() {}

    static void createMissing(PostriderProperties properties, KafkaSettings kafka)
            throws ExecutionException, InterruptedException {
        Admin admin = Admin.create(kafka.admin());
        try {
            // Replaying requires both topics to have the same number of partitions.
            var existing = partitions(admin, properties.replayTopic());
            int count = ensure(admin, properties.deadTopic(), existing, DEAD_LETTER_CONFIGS);
            ensure(admin, properties.replayTopic(), Optional.of(count), DEAD_LETTER_CONFIGS);
            if (properties.createTopics()) {
                for (String topic : properties.topics()) {
                    ensure(admin, topic, Optional.empty(), List.of(Map.of()));
                }
            }
        } finally {
            admin.close(Duration.ZERO);
        }
    }

    /** Returns the topic's number of partitions. */
    private static int ensure(Admin admin, String name, Optional<Integer> count, List<Map<String, String>> configs)
            throws ExecutionException, InterruptedException {
        Optional<Integer> found;
        int choice = 0;
        while ((found = partitions(admin, name)).isEmpty()) {
            try {
                var topic = new NewTopic(name, count, Optional.empty()).configs(configs.get(choice));
                admin.createTopics(List.of(topic)).all().get();
            } catch (ExecutionException e) {
                boolean refused = e.getCause() instanceof PolicyViolationException
                        || e.getCause() instanceof InvalidConfigurationException;
                if (refused && choice + 1 < configs.size()) {
                    choice++;
                } else if (!(e.getCause() instanceof TopicExistsException)) {
                    throw e;
                }
            }
            // A new topic, ours or another replica's, takes a moment to reach every broker's metadata.
            Thread.sleep(100);
        }
        return found.get();
    }

    private static Optional<Integer> partitions(Admin admin, String name)
            throws ExecutionException, InterruptedException {
        try {
            return Optional.of(admin.describeTopics(List.of(name)).allTopicNames().get().get(name).partitions().size());
        } catch (ExecutionException e) {
            if (e.getCause() instanceof UnknownTopicOrPartitionException) {
                return Optional.empty();
            }
            throw e;
        }
    }
}
