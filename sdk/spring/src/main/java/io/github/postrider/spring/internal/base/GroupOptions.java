package io.github.postrider.spring.internal.base;

import static java.time.temporal.ChronoUnit.SECONDS;

import java.time.Duration;
import java.util.Set;
import java.util.function.Function;
import java.util.function.Predicate;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.boot.convert.DurationUnit;

/**
 * The options of a consumer group, under postrider or postrider.consumers.&lt;group&gt;.
 *
 * @param topics the event topics
 * @param createTopics whether to create missing event topics, with the broker's defaults
 * @param ignoredTypes the event types to pass over, or * for all that have no handler
 * @param onFailure whether a failed event parks its key behind its dead letter, lets it go on, or holds its partition
 * @param retryFor how long to retry a failing handler, not counting database outages
 * @param unknownTypeFor how long a type without a handler waits for a deploy, once for each type and process
 * @param continueOnLoss whether to keep no positions in the database, and go on when Kafka has deleted unread records
 * @param start where the group begins in a topic that it has never read. The default is earliest.
 * @param concurrency how many handlers run at once. The default is spring.kafka.listener.concurrency, or 1.
 * @param partitionConcurrency how many of those may be for one partition, each with another key
 * @param batch how many events of a partition may share a transaction. If one fails, the handlers before it run again.
 * @param keyFile the relay's protect.encryption_key_file, with which encrypted fields are decrypted
 * @param payloadColumns whether members beside a value's "payload" are the relay's record.value.fields
 */
@ConfigurationProperties("postrider")
public record GroupOptions(
        @DefaultValue Set<String> topics,
        @DefaultValue("false") Boolean createTopics,
        @DefaultValue Set<String> ignoredTypes,
        @DefaultValue("dead-letter") OnFailure onFailure,
        @DefaultValue("15m") @DurationUnit(SECONDS) Duration retryFor,
        @DefaultValue("15m") @DurationUnit(SECONDS) Duration unknownTypeFor,
        boolean continueOnLoss,
        Start start,
        Integer concurrency,
        @DefaultValue("1") Integer partitionConcurrency,
        @DefaultValue("1") Integer batch,
        String keyFile,
        Boolean payloadColumns) {
    public enum OnFailure { DEAD_LETTER, SKIP, HOLD }

    public enum Start { EARLIEST, LATEST }

    /** Takes what a further group has not set from the top level, except the options that can pass over events. */
    public GroupOptions inheriting(GroupOptions top, Predicate<String> isSet) {
        Function<String, GroupOptions> from = name -> isSet.test(name) ? this : top;
        return new GroupOptions(topics, from.apply("create-topics").createTopics, ignoredTypes, onFailure,
                from.apply("retry-for").retryFor, from.apply("unknown-type-for").unknownTypeFor, continueOnLoss, start,
                from.apply("concurrency").concurrency, from.apply("partition-concurrency").partitionConcurrency,
                from.apply("batch").batch, from.apply("key-file").keyFile,
                from.apply("payload-columns").payloadColumns);
    }
}
