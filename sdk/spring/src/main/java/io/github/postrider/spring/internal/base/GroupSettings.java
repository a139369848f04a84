package io.github.postrider.spring.internal.base;

import org.springframework.util.Assert;

/**
 * One consumer group and its options.
 *
 * @param prefix what precedes the names of its properties, for messages
 */
public record GroupSettings(String prefix, String group, GroupOptions options, InboxSchema schema) {
    public static final String TOP_LEVEL = "postrider.";
    private static final int MAX_BATCH = 1000;

    public GroupSettings {
        Assert.isTrue(group == null || group.matches("[\\w.-]{1,242}"), () -> "the group '" + group
                + "' is part of two topic names; use up to 242 letters, digits, '.', '_' and '-'");
        for (String topic : options.topics()) {
            Assert.isTrue(Names.TOPIC.matcher(topic).matches(), () -> prefix + "topics has '" + topic
                    + "', which is not a topic's name; list names, and not patterns, with commas between them");
        }
        Assert.isTrue(options.ignoredTypes().stream().noneMatch(type -> type.length() > 1 && type.contains("*")),
                prefix + "ignored-types takes no patterns; list names, or use * alone for all that have no handler");
        Assert.isTrue(!options.retryFor().isNegative() && !options.unknownTypeFor().isNegative(),
                prefix + "retry-for and unknown-type-for cannot be negative");
        Assert.isTrue(options.concurrency() == null || options.concurrency() > 0,
                prefix + "concurrency must be at least 1");
        Assert.isTrue(options.batch() > 0 && options.batch() <= MAX_BATCH,
                prefix + "batch must be from 1 to " + MAX_BATCH);
        Assert.isTrue(options.partitionConcurrency() > 0, prefix + "partition-concurrency must be at least 1");
        Assert.isTrue(options.partitionConcurrency() == 1 || options.batch() == 1,
                "a batch runs its events one at a time; set " + prefix + "partition-concurrency or batch to 1");
        Assert.isTrue(options.partitionConcurrency() == 1 || options.onFailure() != GroupOptions.OnFailure.HOLD,
                "on-failure=hold keeps the order of a whole partition; set " + prefix + "partition-concurrency to 1");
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
