package io.github.postrider.spring.internal.base;

import java.time.Duration;
import java.util.Set;
import org.springframework.util.Assert;

/**
 * The settings of one consumer group, with their defaults filled in.
 *
 * @param prefix what precedes the names of its properties, for messages
 * @param concurrency null for that of Spring Kafka's listeners
 */
public record GroupSettings(String prefix, String group, Set<String> topics, boolean createTopics,
        Set<String> ignoredTypes, OnFailure onFailure, Duration retryFor, Duration unknownTypeFor,
        boolean continueOnLoss, Start start, Integer concurrency, int batch, String keyFile, Boolean payloadColumns,
        InboxSchema schema) {
    public enum OnFailure { DEAD_LETTER, SKIP, HOLD }

    public enum Start { EARLIEST, LATEST }

    public static final String TOP_LEVEL = "postrider.";
    private static final int MAX_BATCH = 1000;

    public GroupSettings {
        Assert.isTrue(group == null || group.matches("[\\w.-]{1,242}"), () -> "the group '" + group
                + "' is part of two topic names; use up to 242 letters, digits, '.', '_' and '-'");
        for (String topic : topics) {
            Assert.isTrue(Names.TOPIC.matcher(topic).matches(), () -> prefix + "topics has '" + topic
                    + "', which is not a topic's name; list names, and not patterns, with commas between them");
        }
        Assert.isTrue(ignoredTypes.stream().noneMatch(type -> type.length() > 1 && type.contains("*")),
                prefix + "ignored-types takes no patterns; list names, or use * alone for all that have no handler");
        Assert.isTrue(!retryFor.isNegative() && !unknownTypeFor.isNegative(),
                prefix + "retry-for and unknown-type-for cannot be negative");
        Assert.isTrue(concurrency == null || concurrency > 0, prefix + "concurrency must be at least 1");
        Assert.isTrue(batch > 0 && batch <= MAX_BATCH, prefix + "batch must be from 1 to " + MAX_BATCH);
    }

    public boolean isTopLevel() {
        return prefix.equals(TOP_LEVEL);
    }

    public String deadTopic() {
        return group + ".dead";
    }

    public String replayTopic() {
        return group + ".replay";
    }
}
