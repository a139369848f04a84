package io.github.postrider.spring.internal.inbox;

import io.github.postrider.spring.internal.backlog.Delivery;
import io.github.postrider.spring.internal.backlog.Policy;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.Failure.Kind;
import io.github.postrider.spring.internal.base.GroupSettings;
import io.github.postrider.spring.internal.position.Position;
import io.github.postrider.spring.internal.position.PositionTable;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.function.Function;
import org.apache.kafka.common.TopicPartition;

/**
 * Keeps a replay that this database has not parked from overtaking what precedes its original, as it would while a
 * restored database catches up.
 */
public final class Originals {
    private static final int KAFKA_SECONDS = 5;

    /** The offset is NONE if there is no such partition. */
    public record End(String topicId, long offset) {}

    private record Answer(End end, long at) {}

    /** It is set before the first record is fetched. */
    public volatile Function<TopicPartition, CompletableFuture<End>> askKafka;
    private final GroupSettings properties;
    private final Inbox inbox;
    private final Map<TopicPartition, Answer> answers = new ConcurrentHashMap<>();

    public Originals(GroupSettings properties, Inbox inbox) {
        this.properties = properties;
        this.inbox = inbox;
    }

    /** Whether this is a replay whose key's order depends on its original. */
    public boolean mayWait(Delivery delivery, boolean hasRow) {
        return delivery.repair && !hasRow && delivery.keyText() != null && !delivery.isDiscard()
                && !delivery.hasHeader("postrider_origin_skipped") && !properties.options().continueOnLoss()
                && properties.options().topics().contains(delivery.originTopic);
    }

    /** An offset beyond the log was in an earlier topic, and no position will ever pass it. */
    public static boolean isAhead(long offset, long position, long logEnd) {
        return offset < logEnd && position <= offset;
    }

    void requirePassed(Delivery delivery) {
        var partition = new TopicPartition(delivery.originTopic, delivery.originPartition());
        long offset = delivery.originOffset();
        End end = end(partition, offset);
        boolean waits = inbox.apart(sql -> isAhead(offset, new PositionTable(sql, properties.group())
                        .find(Position.Row.of(partition.topic(), end.topicId(), partition.partition())), end.offset())
                && (delivery.id == null || !inbox.table(sql).hasAny(List.of(delivery.id))));
        if (waits) {
            throw new Failure(Kind.AHEAD, "this database has not yet passed its original, " + partition + "@" + offset);
        }
    }

    private End end(TopicPartition partition, long offset) {
        Answer known = answers.get(partition);
        if (known != null && offset < known.end().offset()
                && System.nanoTime() - known.at() < Policy.ORIGINAL_CHECK.toNanos()) {
            return known.end();
        }
        try {
            End end = askKafka.apply(partition).get(KAFKA_SECONDS, TimeUnit.SECONDS);
            if (end.offset() != Position.NONE) {
                answers.put(partition, new Answer(end, System.nanoTime()));
            }
            return end;
        } catch (ExecutionException | TimeoutException | InterruptedException e) {
            throw new Failure(Kind.AHEAD, "Kafka does not tell where " + partition + " ends", e);
        }
    }
}
