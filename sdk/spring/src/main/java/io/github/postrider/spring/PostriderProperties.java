package io.github.postrider.spring;

import static java.time.temporal.ChronoUnit.SECONDS;

import io.github.postrider.spring.internal.base.GroupSettings;
import io.github.postrider.spring.internal.base.GroupSettings.OnFailure;
import io.github.postrider.spring.internal.base.GroupSettings.Start;
import io.github.postrider.spring.internal.base.InboxSchema;
import io.github.postrider.spring.internal.schema.Schema.InitializeSchema;
import io.github.postrider.spring.internal.schema.Schema.PayloadType;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.boot.convert.DurationUnit;
import org.springframework.util.Assert;
import org.springframework.util.StringUtils;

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
 * @param concurrency how many partitions are handled at once. The default is spring.kafka.listener.concurrency, or 1.
 * @param batch how many events of a partition may share a transaction. If one fails, the handlers before it run again.
 * @param keyFile the relay's protect.encryption_key_file, with which encrypted fields are decrypted
 * @param payloadColumns whether members beside a value's "payload" are the relay's record.value.fields
 * @param consumers further consumer groups, by name
 * @param schema the schema of the outbox and inbox tables, if it is not the connection's default
 * @param initializeSchema when to create the outbox and inbox tables at the start; "embedded" means on H2
 * @param payloadType the payload type of an outbox that is created on PostgreSQL; "bytes" takes any format
 * @param jackson the version of Jackson that reads and writes events, if the service has mappers of both 2 and 3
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
        Integer concurrency,
        @DefaultValue("1") int batch,
        String keyFile,
        Boolean payloadColumns,
        @DefaultValue Map<String, Further> consumers,
        String schema,
        @DefaultValue("embedded") InitializeSchema initializeSchema,
        @DefaultValue("json") PayloadType payloadType,
        Integer jackson) {
    /** What is null comes from the top level. The settings that can pass over events never do. */
    record Further(
            @DefaultValue Set<String> topics,
            Boolean createTopics,
            @DefaultValue Set<String> ignoredTypes,
            @DefaultValue("dead-letter") OnFailure onFailure,
            @DurationUnit(SECONDS) Duration retryFor,
            @DurationUnit(SECONDS) Duration unknownTypeFor,
            boolean continueOnLoss,
            Start start,
            Integer concurrency,
            Integer batch,
            String keyFile,
            Boolean payloadColumns) {
        /** Spring calls this for a plain value, such as the relay's POSTRIDER_CONSUMERS_GROUPS, which is no group. */
        public static Further valueOf(String ignored) {
            return null;
        }
    }

    PostriderProperties {
        Assert.isTrue((group == null) == topics.isEmpty(), "set both postrider.group and postrider.topics, or neither");
        Assert.isTrue(group == null || !consumers.containsKey(group),
                "postrider.group is also in postrider.consumers; keep its settings in one place");
        var isSet = !ignoredTypes.isEmpty() || onFailure != OnFailure.DEAD_LETTER || continueOnLoss || start != null;
        Assert.isTrue(group != null || consumers.isEmpty() || !isSet,
                "ignored-types, on-failure, continue-on-loss and start apply to one group each; "
                        + "move them from postrider to postrider.consumers.<group>");
        Assert.isTrue(jackson == null || jackson == 2 || jackson == 3, "postrider.jackson must be 2 or 3");
        schema = StringUtils.hasText(schema) ? schema.strip() : null;
    }

    /** Returns the top level's settings first, even if they name no group. */
    List<GroupSettings> groups() {
        var inbox = new InboxSchema(schema);
        var all = new ArrayList<GroupSettings>();
        all.add(new GroupSettings(GroupSettings.TOP_LEVEL, group, topics, createTopics, ignoredTypes, onFailure,
                retryFor, unknownTypeFor, continueOnLoss, start, concurrency, batch, keyFile, payloadColumns, inbox));
        consumers.forEach((name, own) -> {
            String prefix = "postrider.consumers." + name + ".";
            Assert.isTrue(!own.topics().isEmpty(), "set " + prefix + "topics");
            all.add(new GroupSettings(prefix, name, own.topics(), or(own.createTopics(), createTopics),
                    own.ignoredTypes(), own.onFailure(), or(own.retryFor(), retryFor),
                    or(own.unknownTypeFor(), unknownTypeFor), own.continueOnLoss(), own.start(),
                    or(own.concurrency(), concurrency), or(own.batch(), batch), or(own.keyFile(), keyFile),
                    or(own.payloadColumns(), payloadColumns), inbox));
        });
        return all;
    }

    private static <T> T or(T own, T shared) {
        return own != null ? own : shared;
    }
}
