package io.github.postrider.spring;

import static io.github.postrider.spring.Position.NONE;
import static java.util.concurrent.TimeUnit.NANOSECONDS;

import io.github.postrider.spring.Position.Mark;
import io.github.postrider.spring.PositionTable.Rise;
import io.github.postrider.spring.PostriderConsumer.Deleted;
import io.github.postrider.spring.Track.Stage;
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
final class Positions {
    private static final Logger log = Loggers.named("Positions");
    private static final Duration ROUND = Duration.ofSeconds(1);
    private static final Duration REMINDER = Duration.ofMinutes(1);

    private record Round(Map<Track, Rise> running, List<Track> starting, CompletableFuture<Rounds.Result> result) {}

    private final GroupSettings properties;
    private final Intake intake;
    private final Backlog backlog;
    private final Parked parked;
    private final Logs logs;
    private final Rounds rounds;
    private final Gaps gaps;
    private final Map<TopicPartition, Track> tracks = new ConcurrentHashMap<>();
    private final Map<String, CompletableFuture<String>> topicIds = new HashMap<>();
    private final Map<TopicPartition, String> unanswered = new ConcurrentHashMap<>();
    private Round round;
    private long lastRound = System.nanoTime();
    private long lastIdCheck = lastRound;
    private Long reminded;
    private boolean changed;
    private volatile String databaseError;

    Positions(GroupSettings properties, Intake intake, Backlog backlog, Parked parked, Logs logs, Rounds rounds,
            Gaps gaps) {
        this.properties = properties;
        this.intake = intake;
        this.backlog = backlog;
        this.parked = parked;
        this.logs = logs;
        this.rounds = rounds;
        this.gaps = gaps;
    }

    /** Says why partitions wait, or returns null. Any thread may ask. */
    String error() {
        String database = isStopped() ? ServerWatch.REPLACED : databaseError;
        return database != null ? database : unanswered.values().stream().findFirst().orElse(null);
    }

    /** A failover can have lost the last effects, so every partition starts again. Any thread may call this. */
    void onOutage(Failure failure) {
        if (!properties.continueOnLoss()) {
            tracks.values().forEach(track -> track.hold(failure.redacted(false)));
            parked.forgetAll();
            report(failure);
        }
    }

    /** The round that calls this goes on with the partitions that it starts. */
    private void goBack(String reason, List<Track> starting) {
        log.warn("the group {} reads each partition again from its saved position: {}", properties.group(), reason);
        tracks.values().stream().filter(track -> !starting.contains(track)).forEach(track -> track.hold(reason));
        parked.forgetAll();
    }

    /** Whether the member only keeps its partitions, so that no other one takes them during a restore. */
    boolean isStopped() {
        return rounds.server.isStopped();
    }

    /** Returns null for a partition of the replay topic. */
    Track track(TopicPartition partition) {
        return tracks.get(partition);
    }

    boolean hasStarted(TopicPartition partition) {
        Track track = tracks.get(partition);
        return track == null || track.topicId != null;
    }

    boolean mayFetch(TopicPartition partition) {
        Track track = tracks.get(partition);
        return !isStopped() && (track == null || (track.stage == Stage.RUNNING && track.gap == null));
    }

    /** Whether a partition that has just been assigned waits for answers that should come at once. */
    boolean isStarting() {
        return at(Stage.STARTING).anyMatch(track -> track.isFirst && !isOlder(track.since, ROUND));
    }

    void add(TopicPartition partition) {
        tracks.put(partition, new Track(partition));
        intake.suspend(partition);
    }

    void remove(TopicPartition partition) {
        Track track = tracks.remove(partition);
        if (track != null) { // A round may still wait for its connection, and onOutage would no longer reach this.
            track.hold("it was given up");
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
        tracks.replaceAll((partition, track) -> track.isHeld() ? new Track(track) : track);
        askKafka();
        List<Track> answered = at(Stage.STARTING).filter(this::isAnswered).toList();
        if (properties.continueOnLoss()) {
            answered.forEach(track -> advance(track, Stage.DECIDED));
        } else if (round == null && (!answered.isEmpty() || isOlder(lastRound, ROUND))) {
            beginRound(answered);
        }
        at(Stage.DECIDED).forEach(this::start);
        return changed;
    }

    /** Returns the offset that may be committed, or NONE. */
    long committable(Track track) {
        if (properties.continueOnLoss()) {
            return track.stage == Stage.RUNNING ? intake.finished(track.partition) : NONE;
        }
        return track.gap == null ? track.saved : NONE;
    }

    /** Saves what these partitions have finished, unless that takes longer than the limit. */
    void lastRound(Collection<TopicPartition> partitions, Duration limit) throws InterruptedException {
        if (properties.continueOnLoss() || isStopped() || at(Stage.RUNNING)
                .noneMatch(it -> partitions.contains(it.partition) && intake.finished(it.partition) != it.saved)) {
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
        Track track = tracks.get(partition);
        if (track == null || properties.continueOnLoss()) {
            gaps.pass(new Deleted(partition.topic(), partition.partition(), next, logStart - 1));
        } else if (track.row < logStart) {
            stop(track, Math.max(next, track.row), logStart);
            return;
        }
        intake.seek(partition, new OffsetAndMetadata(logStart));
    }

    private void askKafka() {
        // The pause keeps a failure that repeats from restarting partitions without rest.
        List<TopicPartition> due = at(Stage.STARTING)
                .filter(track -> track.asked == null && (track.isFirst || isOlder(track.since, ROUND)))
                .map(track -> track.partition).toList();
        if (!due.isEmpty()) {
            logs.describe(due).forEach((partition, answer) -> tracks.get(partition).asked = answer);
        }
    }

    private boolean isAnswered(Track track) {
        if (track.asked == null || !track.asked.isDone()) {
            return false;
        }
        try {
            track.asked.join();
            unanswered.remove(track.partition);
            return true;
        } catch (CompletionException e) {
            String error = track.partition + " waits, because Kafka does not tell its offsets: " + e.getCause();
            if (unanswered.put(track.partition, error) == null) {
                log.warn("{}; check that it has a leader, and the ACLs of its topic and group", error);
            }
            track.hold(error);
            return false;
        }
    }

    /** The client keeps its offset when a topic is created anew. */
    private void watchTopicIds() {
        if (!isOlder(lastIdCheck, ROUND) || !topicIds.values().stream().allMatch(CompletableFuture::isDone)) {
            return;
        }
        at(Stage.RUNNING).forEach(track -> {
            var answer = topicIds.get(track.partition.topic());
            String id = answer == null || answer.isCompletedExceptionally() ? "" : answer.join();
            if (!id.isEmpty() && !id.equals(track.topicId)) {
                track.hold("its topic was created anew");
            }
        });
        lastIdCheck = System.nanoTime();
        topicIds.clear();
        if (!tracks.isEmpty()) {
            topicIds.putAll(logs.ids(tracks.keySet()));
        }
    }

    private void beginRound(List<Track> starting) {
        lastRound = System.nanoTime();
        var running = new HashMap<Track, Rise>();
        at(Stage.RUNNING).forEach(track -> {
            long finished = intake.finished(track.partition);
            running.put(track, new Rise(track.row, finished == NONE ? track.saved : finished));
        });
        // A member that has only replays must also notice another server.
        if (!running.isEmpty() || !starting.isEmpty() || tracks.isEmpty()) {
            boolean keyWaits = tracks.keySet().stream().anyMatch(partition -> backlog.waitingKeys(partition) > 0);
            round = new Round(running, starting,
                    rounds.run(running, starting, keyWaits, reason -> goBack(reason, starting)));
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
            Rounds.Result result = ended.result().join();
            if (tracks.values().stream().noneMatch(Track::isHeld)) {
                databaseError = null;
            }
            ended.running().forEach((track, rise) -> save(track, rise, result));
            ended.starting().forEach(track -> decide(track, result.rows().getOrDefault(track.name(), NONE)));
        } catch (CompletionException e) {
            Failure failure = Failure.unusable(e.getCause());
            ended.starting().forEach(track -> track.hold(failure.redacted(false)));
            if (failure.isOutage()) {
                onOutage(failure);
            }
            report(failure);
        }
    }

    private void save(Track track, Rise rise, Rounds.Result result) {
        Long row = result.rows().get(track.name());
        if (row == null || track.isHeld() || tracks.get(track.partition) != track) {
            return;
        }
        if (row < rise.to() || (row < rise.from() && !result.inserted().contains(track.name()))) {
            track.hold(Position.RESTORED);
            return;
        }
        track.confirm(row);
        changed |= track.saved != rise.to();
        track.saved = rise.to();
        if (track.gap != null && row > track.gap.lastOffset()) {
            log.info("{} goes on, because its loss has been accepted", track.partition);
            intake.seek(track.partition, new OffsetAndMetadata(track.gap.lastOffset() + 1));
            track.gap = null;
            gaps.close(track.partition);
        }
    }

    private void decide(Track track, long row) {
        if (track.start(row).row() == row) {
            track.confirm(row);
            advance(track, Stage.DECIDED);
        } else {
            track.hold("its row changed while it started");
        }
    }

    private void start(Track track) {
        PartitionOffsets found = track.offsets();
        long committed = track.mark() == Mark.STALE ? NONE : track.committed();
        long offset = !properties.continueOnLoss() ? track.start(track.row).offset()
                : committed == NONE ? found.start() : committed;
        if (track.mark() == Mark.STALE) {
            log.warn("the topic of {} was created anew, so its earlier offset does not count", track.partition);
        } else if (track.row != NONE && committed > track.row) {
            log.warn("{} goes back from offset {} to {}, because this database has finished no more; it was restored, "
                    + "or a member with another database has been in the group {}",
                    track.partition, committed, track.row, properties.group());
        }
        track.suspect = track.topicId == null && committed != NONE && Position.isOwned(found.committed().metadata());
        track.topicId = found.topicId();
        track.gap = null;
        if (track.row != NONE && track.row < found.start()) {
            offset = track.row;
            stop(track, offset, found.start());
        } else {
            gaps.close(track.partition);
        }
        // Unfinished dead letters go too. Their rows would precede those of the events that are read again.
        backlog.drop(List.of(track.partition));
        parked.forget(track.partition.topic());
        // Kafka's offset has a leader's epoch, by which the client notices a truncated log.
        intake.seek(track.partition, offset == committed ? found.committed() : new OffsetAndMetadata(offset));
        track.saved = offset;
        advance(track, Stage.RUNNING);
        changed = true;
    }

    private void stop(Track track, long next, long logStart) {
        track.gap = new Deleted(track.partition.topic(), track.partition.partition(), next, logStart - 1);
        gaps.open(track.gap);
    }

    private void report(Failure failure) {
        if (databaseError == null) {
            log.warn("cannot save positions, retrying: {}", failure.redacted(false));
        }
        databaseError = failure.redacted(false);
    }

    private Stream<Track> at(Stage stage) {
        return tracks.values().stream().filter(track -> track.stage == stage && !track.isHeld());
    }

    private static void advance(Track track, Stage stage) {
        track.stage = stage;
        track.since = System.nanoTime();
    }

    private static boolean isOlder(long time, Duration age) {
        return System.nanoTime() - time >= age.toNanos();
    }
}
