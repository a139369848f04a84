package io.github.postrider.spring.internal.kafka;

import static io.github.postrider.spring.internal.position.Position.NONE;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import io.github.postrider.spring.PostriderConsumer.Deleted;
import io.github.postrider.spring.internal.backlog.Backlog;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.GroupSettings;
import io.github.postrider.spring.internal.base.Loggers;
import io.github.postrider.spring.internal.inbox.ParkedTable;
import io.github.postrider.spring.internal.kafka.Assignment.Stage;
import io.github.postrider.spring.internal.position.Position;
import io.github.postrider.spring.internal.position.Position.Mark;
import io.github.postrider.spring.internal.position.PositionTable.Rise;
import io.github.postrider.spring.internal.position.ServerWatch;
import java.time.Duration;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeoutException;
import java.util.stream.Stream;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.slf4j.Logger;

/**
 * Starts a member's partitions of event topics where the database says, and saves how far they have got. Kafka's
 * offsets only say what some member has read. The polling thread calls it, and waits only in a last round.
 */
final class Assignments {
    private static final Logger log = Loggers.named("Positions");
    private static final Duration ROUND = Duration.ofSeconds(1);
    private static final Duration REMINDER = Duration.ofMinutes(1);

    private record Round(Map<Assignment, Rise> running, List<Assignment> starting,
            CompletableFuture<Checkpoint.Result> result) {}

    private final GroupSettings properties;
    private final Fetcher fetcher;
    private final Backlog backlog;
    private final ParkedTable parked;
    private final Logs logs;
    private final Checkpoint checkpoint;
    private final Gaps gaps;
    private final Map<TopicPartition, Assignment> assigned = new ConcurrentHashMap<>();
    private final Map<String, CompletableFuture<String>> topicIds = new HashMap<>();
    private final Map<TopicPartition, String> unanswered = new ConcurrentHashMap<>();
    private Round round;
    private long lastRound = System.nanoTime();
    private long lastIdCheck = lastRound;
    private Long reminded;
    private boolean changed;
    private volatile String databaseError;

    Assignments(GroupSettings properties, Fetcher fetcher, Backlog backlog, ParkedTable parked, Logs logs,
            Checkpoint checkpoint, Gaps gaps) {
        this.properties = properties;
        this.fetcher = fetcher;
        this.backlog = backlog;
        this.parked = parked;
        this.logs = logs;
        this.checkpoint = checkpoint;
        this.gaps = gaps;
    }

    /** Says why partitions wait, or returns null. Any thread may ask. */
    String error() {
        String database = isStopped() ? ServerWatch.REPLACED : databaseError;
        return database != null ? database : unanswered.values().stream().findFirst().orElse(null);
    }

    /** A failover can have lost the last effects, so every partition starts again. Any thread may call this. */
    void onOutage(Failure failure) {
        if (!properties.options().continueOnLoss()) {
            assigned.values().forEach(assignment -> assignment.hold(failure.redacted(false)));
            parked.forgetAll();
            report(failure);
        }
    }

    /** The round that calls this goes on with the partitions that it starts. */
    private void goBack(String reason, List<Assignment> starting) {
        log.warn("the group {} reads each partition again from its saved position: {}", properties.group(), reason);
        assigned.values().stream().filter(it -> !starting.contains(it)).forEach(it -> it.hold(reason));
        parked.forgetAll();
    }

    /** Whether the member only keeps its partitions, so that no other one takes them during a restore. */
    boolean isStopped() {
        return checkpoint.server.isStopped();
    }

    /** Returns null for a partition of the replay topic. */
    Assignment assignment(TopicPartition partition) {
        return assigned.get(partition);
    }

    boolean hasStarted(TopicPartition partition) {
        Assignment assignment = assigned.get(partition);
        return assignment == null || assignment.topicId != null;
    }

    boolean mayFetch(TopicPartition partition) {
        Assignment assignment = assigned.get(partition);
        return !isStopped() && (assignment == null || (assignment.stage == Stage.RUNNING && assignment.gap == null));
    }

    /** Whether a partition that has just been assigned waits for answers that should come at once. */
    boolean isStarting() {
        return at(Stage.STARTING).anyMatch(assignment -> assignment.isFirst && !isOlder(assignment.since, ROUND));
    }

    void add(TopicPartition partition) {
        assigned.put(partition, new Assignment(partition));
        fetcher.suspend(partition);
    }

    void remove(TopicPartition partition) {
        Assignment assignment = assigned.remove(partition);
        if (assignment != null) { // A round may still wait for its connection, and onOutage would no longer reach this.
            assignment.hold("it was given up");
        }
        unanswered.remove(partition);
        gaps.close(partition);
    }

    /** Takes the answers that have come, and asks what is due. It returns whether there is news to commit. */
    boolean step() {
        if (isStopped()) {
            backlog.dropAll();
            if (reminded == null || isOlder(reminded, REMINDER)) {
                reminded = System.nanoTime();
                log.error("the group {} has stopped: {}", properties.group(), ServerWatch.REPLACED);
            }
            return false;
        }
        changed = false;
        settle();
        watchTopicIds();
        assigned.replaceAll((partition, assignment) -> assignment.isHeld() ? new Assignment(assignment) : assignment);
        askKafka();
        List<Assignment> answered = at(Stage.STARTING).filter(this::isAnswered).toList();
        if (properties.options().continueOnLoss()) {
            answered.forEach(assignment -> advance(assignment, Stage.DECIDED));
        } else if (round == null && (!answered.isEmpty() || isOlder(lastRound, ROUND))) {
            beginRound(answered);
        }
        at(Stage.DECIDED).forEach(this::start);
        return changed;
    }

    /** Returns the offset that may be committed, or NONE. */
    long committable(Assignment assignment) {
        if (properties.options().continueOnLoss()) {
            return assignment.stage == Stage.RUNNING ? fetcher.finished(assignment.partition) : NONE;
        }
        return assignment.gap == null ? assignment.saved : NONE;
    }

    /** Saves what these partitions have finished, unless that takes longer than the limit. */
    void lastRound(Collection<TopicPartition> partitions, Duration limit) throws InterruptedException {
        if (properties.options().continueOnLoss() || isStopped() || at(Stage.RUNNING)
                .noneMatch(it -> partitions.contains(it.partition) && fetcher.finished(it.partition) != it.saved)) {
            return;
        }
        long deadline = System.nanoTime() + limit.toNanos();
        if (awaitRound(deadline)) {
            beginRound(List.of());
            awaitRound(deadline);
        }
    }

    /** Kafka has deleted the records from the next unread offset up to the log's start. */
    void onDeleted(TopicPartition partition, long next, long logStart) {
        Assignment assignment = assigned.get(partition);
        if (assignment == null || properties.options().continueOnLoss()) {
            gaps.pass(new Deleted(partition.topic(), partition.partition(), next, logStart - 1));
        } else if (assignment.row < logStart) {
            stop(assignment, Math.max(next, assignment.row), logStart);
            return;
        }
        fetcher.seek(partition, new OffsetAndMetadata(logStart));
    }

    private void askKafka() {
        // The pause keeps a failure that repeats from restarting partitions without rest.
        List<TopicPartition> due = at(Stage.STARTING)
                .filter(it -> it.asked == null && (it.isFirst || isOlder(it.since, ROUND)))
                .map(assignment -> assignment.partition).toList();
        if (!due.isEmpty()) {
            logs.describe(due).forEach((partition, answer) -> assigned.get(partition).asked = answer);
        }
    }

    private boolean isAnswered(Assignment assignment) {
        if (assignment.asked == null || !assignment.asked.isDone()) {
            return false;
        }
        try {
            assignment.asked.join();
            unanswered.remove(assignment.partition);
            return true;
        } catch (CompletionException e) {
            String error = assignment.partition + " waits, because Kafka does not tell its offsets: " + e.getCause();
            if (unanswered.put(assignment.partition, error) == null) {
                log.warn("{}; check that it has a leader, and the ACLs of its topic and group", error);
            }
            assignment.hold(error);
            return false;
        }
    }

    /** The client keeps its offset when a topic is created anew. */
    private void watchTopicIds() {
        if (!isOlder(lastIdCheck, ROUND) || !topicIds.values().stream().allMatch(CompletableFuture::isDone)) {
            return;
        }
        at(Stage.RUNNING).forEach(assignment -> {
            var answer = topicIds.get(assignment.partition.topic());
            String id = answer == null || answer.isCompletedExceptionally() ? "" : answer.join();
            if (!id.isEmpty() && !id.equals(assignment.topicId)) {
                assignment.hold("its topic was created anew");
            }
        });
        lastIdCheck = System.nanoTime();
        topicIds.clear();
        if (!assigned.isEmpty()) {
            topicIds.putAll(logs.ids(assigned.keySet()));
        }
    }

    private void beginRound(List<Assignment> starting) {
        lastRound = System.nanoTime();
        var running = new HashMap<Assignment, Rise>();
        at(Stage.RUNNING).forEach(assignment -> {
            long finished = fetcher.finished(assignment.partition);
            running.put(assignment, new Rise(assignment.row, finished == NONE ? assignment.saved : finished));
        });
        // A member that has only replays must also notice another server.
        if (!running.isEmpty() || !starting.isEmpty() || assigned.isEmpty()) {
            boolean keyWaits = assigned.keySet().stream().anyMatch(partition -> backlog.waitingKeys(partition) > 0);
            round = new Round(running, starting,
                    checkpoint.run(running, starting, keyWaits, reason -> goBack(reason, starting)));
        }
    }

    private boolean awaitRound(long deadline) throws InterruptedException {
        try {
            if (round != null) {
                round.result().exceptionally(failure -> null).get(deadline - System.nanoTime(), NANOSECONDS);
            }
            settle();
            return true;
        } catch (ExecutionException | TimeoutException e) {
            log.warn("the database has not saved the last positions in time, so the inbox will skip some events again");
            return false;
        }
    }

    private void settle() {
        if (round == null || !round.result().isDone()) {
            return;
        }
        Round ended = round;
        round = null;
        try {
            Checkpoint.Result result = ended.result().join();
            if (assigned.values().stream().noneMatch(Assignment::isHeld)) {
                databaseError = null;
            }
            ended.running().forEach((assignment, rise) -> save(assignment, rise, result));
            ended.starting().forEach(it -> decide(it, result.rows().getOrDefault(it.name(), NONE)));
        } catch (CompletionException e) {
            Failure failure = Failure.unusable(e.getCause());
            ended.starting().forEach(assignment -> assignment.hold(failure.redacted(false)));
            if (failure.isOutage()) {
                onOutage(failure);
            }
            report(failure);
        }
    }

    private void save(Assignment assignment, Rise rise, Checkpoint.Result result) {
        Long row = result.rows().get(assignment.name());
        if (row == null || assignment.isHeld() || assigned.get(assignment.partition) != assignment) {
            return;
        }
        if (row < rise.to() || (row < rise.from() && !result.inserted().contains(assignment.name()))) {
            assignment.hold(Position.RESTORED);
            return;
        }
        assignment.confirm(row);
        changed |= assignment.saved != rise.to();
        assignment.saved = rise.to();
        if (assignment.gap != null && row > assignment.gap.lastOffset()) {
            log.info("{} goes on, because its loss has been accepted", assignment.partition);
            fetcher.seek(assignment.partition, new OffsetAndMetadata(assignment.gap.lastOffset() + 1));
            assignment.gap = null;
            gaps.close(assignment.partition);
        }
    }

    private void decide(Assignment assignment, long row) {
        if (assignment.start(row).row() == row) {
            assignment.confirm(row);
            advance(assignment, Stage.DECIDED);
        } else {
            assignment.hold("its row changed while it started");
        }
    }

    private void start(Assignment assignment) {
        PartitionOffsets found = assignment.offsets();
        long committed = assignment.mark() == Mark.STALE ? NONE : assignment.committed();
        long offset = !properties.options().continueOnLoss() ? assignment.start(assignment.row).offset()
                : committed == NONE ? found.start() : committed;
        if (assignment.mark() == Mark.STALE) {
            log.warn("the topic of {} was created anew, so its earlier offset does not count", assignment.partition);
        } else if (assignment.row != NONE && committed > assignment.row) {
            log.warn("{} goes back from offset {} to {}, because this database has finished no more; it was restored, "
                    + "or a member with another database has been in the group {}",
                    assignment.partition, committed, assignment.row, properties.group());
        }
        assignment.suspect = assignment.topicId == null && committed != NONE
                && Position.isOwned(found.committed().metadata());
        assignment.topicId = found.topicId();
        assignment.gap = null;
        if (assignment.row != NONE && assignment.row < found.start()) {
            offset = assignment.row;
            stop(assignment, offset, found.start());
        } else {
            gaps.close(assignment.partition);
        }
        // Unfinished dead letters go too. Their rows would precede those of the events that are read again.
        backlog.drop(List.of(assignment.partition));
        parked.forget(assignment.partition.topic());
        // Kafka's offset has a leader's epoch, by which the client notices a truncated log.
        fetcher.seek(assignment.partition, offset == committed ? found.committed() : new OffsetAndMetadata(offset));
        assignment.saved = offset;
        advance(assignment, Stage.RUNNING);
        changed = true;
    }

    private void stop(Assignment assignment, long next, long logStart) {
        assignment.gap =
                new Deleted(assignment.partition.topic(), assignment.partition.partition(), next, logStart - 1);
        gaps.open(assignment.gap);
    }

    private void report(Failure failure) {
        if (databaseError == null) {
            log.warn("cannot save positions, retrying: {}", failure.redacted(false));
        }
        databaseError = failure.redacted(false);
    }

    private Stream<Assignment> at(Stage stage) {
        return assigned.values().stream().filter(assignment -> assignment.stage == stage && !assignment.isHeld());
    }

    private static void advance(Assignment assignment, Stage stage) {
        assignment.stage = stage;
        assignment.since = System.nanoTime();
    }

    private static boolean isOlder(long time, Duration age) {
        return System.nanoTime() - time >= age.toNanos();
    }
}
