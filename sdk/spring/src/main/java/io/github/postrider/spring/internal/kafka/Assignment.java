package io.github.postrider.spring.internal.kafka;

import static io.github.postrider.spring.internal.position.Position.NONE;

import io.github.postrider.spring.PostriderConsumer.Deleted;
import io.github.postrider.spring.internal.backlog.AssignmentState;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.Failure.Kind;
import io.github.postrider.spring.internal.base.Loggers;
import io.github.postrider.spring.internal.position.Position;
import io.github.postrider.spring.internal.position.Position.Mark;
import io.github.postrider.spring.internal.position.Position.Row;
import io.github.postrider.spring.internal.position.Position.Start;
import io.github.postrider.spring.internal.position.PositionTable;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.common.TopicPartition;
import org.slf4j.Logger;

/**
 * One start of an event topic's partition, and what has been saved since. The polling thread moves it on. Any thread
 * may hold it, after which its records reach no handler, and another start takes its place.
 */
final class Assignment implements AssignmentState {
    enum Stage {
        /** It waits for Kafka's answers, and then for its row. */
        STARTING,
        /** It has its row, and starts in the next step, unless it is being given up. */
        DECIDED,
        RUNNING
    }

    private static final Logger logger = Loggers.named("Track");
    private static final Duration CONFIRMED_FOR = Duration.ofSeconds(2);

    final TopicPartition partition;
    /** When this member got it, in Unix milliseconds. */
    final long assigned;
    Stage stage = Stage.STARTING;
    /** When it reached its stage. */
    long since = System.nanoTime();
    CompletableFuture<PartitionOffsets> asked;
    /** The offset that may be committed, and the id of the topic that it belongs to, or null before the first start. */
    long saved = NONE;
    String topicId;
    /** The unread records that Kafka has deleted, while the partition waits for an operator. */
    Deleted gap;
    /** The row's value when it was last read. It stays NONE if no positions are kept. */
    volatile long row = NONE;
    volatile boolean suspect;
    private final AtomicLong handled = new AtomicLong();
    final boolean isFirst;
    private volatile long confirmed;
    private volatile String hold;

    Assignment(TopicPartition partition) {
        this.partition = partition;
        assigned = System.currentTimeMillis();
        isFirst = true;
    }

    /** Reports of waits go on with the last saved offset until the new start has succeeded. */
    Assignment(Assignment held) {
        partition = held.partition;
        assigned = held.assigned;
        saved = held.saved;
        topicId = held.topicId;
        gap = held.gap;
        isFirst = false;
    }

    PartitionOffsets offsets() {
        return asked.join();
    }

    Row name() {
        return Row.of(partition.topic(), offsets().topicId(), partition.partition());
    }

    long committed() {
        return offsets().committed() == null ? NONE : offsets().committed().offset();
    }

    Mark mark() {
        if (topicId != null && !topicId.equals(offsets().topicId())) {
            return Mark.STALE; // This member has committed it, perhaps without room for a mark.
        }
        return committed() == NONE ? Mark.UNMARKED
                : Mark.of(offsets().committed().metadata(), committed(), offsets().topicId());
    }

    Start start(long value) {
        return start(value, 0);
    }

    /** The time of the database's first position matters only if the row is missing. */
    Start start(long value, long kept) {
        long owned = committed() == NONE ? 0 : Position.assigned(offsets().committed().metadata());
        return Start.of(committed(), mark(), value, Position.isMissed(kept, owned), offsets().start(), offsets().end());
    }

    /** Names what this database will never get, before the start changes the row that shows it. */
    void warnOfLosses(Map<Row, Long> rows) {
        Row name = name();
        long value = rows.getOrDefault(name, NONE);
        if (Start.skips(committed(), mark(), value, offsets().end())) {
            logger.warn("the group's offset in {} was moved, so this database will never get the offsets {} to {}, "
                    + "unless a member without positions has applied them", partition, value, committed() - 1);
        }
        rows.forEach((other, reached) -> {
            if (value == NONE && other.stream().equals(name.stream()) && other.partition().equals(name.partition())) {
                logger.warn("the topic of {} was recreated; this database had reached offset {} in the old one, "
                        + "and will never get what followed there", partition, reached);
            }
        });
    }

    void confirm(long value) {
        row = value;
        confirmed = System.nanoTime();
    }

    @Override
    public boolean isInherited(long offset) {
        return offset < offsets().end();
    }

    @Override
    public boolean isSuspect() {
        return suspect;
    }

    @Override
    public AtomicLong handled() {
        return handled;
    }

    @Override
    public boolean isInDoubt() {
        return row != NONE && System.nanoTime() - confirmed > CONFIRMED_FOR.toNanos();
    }

    @Override
    public Void verify(PositionTable table) throws SQLException {
        long known = row;
        if (table.read().getOrDefault(name(), known) < known) {
            hold(Position.RESTORED);
        }
        confirmed = System.nanoTime();
        return null;
    }

    void hold(String reason) {
        hold = reason;
    }

    boolean isHeld() {
        return hold != null;
    }

    @Override
    public void requireUnheld() {
        if (isHeld()) {
            throw new Failure(Kind.UNREACHABLE, "its partition waits to start again: " + hold);
        }
    }
}
