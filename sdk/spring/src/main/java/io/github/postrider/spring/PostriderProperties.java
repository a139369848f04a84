package io.github.postrider.spring;

import static java.time.temporal.ChronoUnit.SECONDS;

import java.time.Duration;
import java.util.Set;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.boot.convert.DurationUnit;
import org.springframework.util.Assert;

/**
 * The starter's settings. A service that only writes events needs none.
 *
 * @param group the consumer group, in Kafka and in the inbox. Under a new name, every event is applied again.
 * @param topics the event topics
 * @param createTopics whether to create missing event topics, with the broker's defaults
 * @param ignoredTypes the event types to pass over, or * for all that have no handler
 * @param onFailure whether a failed event parks its key behind its dead letter, lets it go on, or holds its partition
 * @param retryFor how long to retry a failing handler, not counting database outages
 * @param unknownTypeFor how long a type without a handler waits for a deploy, once for each type and process
 * @param continueOnLoss whether to keep no positions in the database, and go on when Kafka has deleted unread records
 * @param start where the group begins in a topic that it has never read. The default is earliest.
 * @param keyFile the relay's protect.encryption_key_file, with which encrypted fields are decrypted
 * @param initializeSchema when to create the outbox and inbox tables at the start; "embedded" means on H2
 */
@ConfigurationProperties(prefix = "postrider", ignoreUnknownFields = false)
record PostriderProperties(
        String group,
        @DefaultValue Set<String> topics,
        boolean createTopics,
        @DefaultValue Set<String> ignoredTypes,
        @DefaultValue("dead-letter") OnFailure onFailure,
        @DefaultValue("15m") @DurationUnit(SECONDS) Duration retryFor,
        @DefaultValue("15m") @DurationUnit(SECONDS) Duration unknownTypeFor,
        boolean continueOnLoss,
        Start start,
        String keyFile,
        @DefaultValue("embedded") InitializeSchema initializeSchema) {

    enum OnFailure { DEAD_LETTER, SKIP, HOLD }

    enum Start { EARLIEST, LATEST }

    enum InitializeSchema { EMBEDDED, ALWAYS, NEVER }

    PostriderProperties {
        Assert.isTrue((group == null) == topics.isEmpty(), "set both postrider.group and postrider.topics, or neither");
        Assert.isTrue(group == null || group.matches("[\\w.-]{1,242}"),
                "postrider.group is part of two topic names; use up to 242 letters, digits, '.', '_' and '-'");
        for (String topic : topics) {
            Assert.isTrue(Fields.TOPIC_NAME.matcher(topic).matches(), () -> "postrider.topics has '" + topic
                    + "', which is not a topic's name; list names, and not patterns, with commas between them");
        }
        Assert.isTrue(ignoredTypes.stream().noneMatch(type -> type.length() > 1 && type.contains("*")),
                "postrider.ignored-types takes no patterns; list names, or use * alone for all that have no handler");
        Assert.isTrue(!retryFor.isNegative() && !unknownTypeFor.isNegative(),
                "postrider.retry-for and postrider.unknown-type-for cannot be negative");
    }

    String deadTopic() {
        return group + ".dead";
    }

    String replayTopic() {
        return group + ".replay";
    }
}
