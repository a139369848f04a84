package io.github.postrider.spring.internal.backlog;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import io.github.postrider.spring.internal.backlog.Delivery.Step;
import io.github.postrider.spring.internal.backlog.Partition.Snapshot;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.Failure.Kind;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.function.BooleanSupplier;
import java.util.function.LongSupplier;
import org.apache.kafka.common.TopicPartition;

/**
 * The fetched records, between the thread that polls Kafka and the workers that run handlers. Each key has at most one
 * record at work, and by default so has each partition. A wait for a retry holds no worker.
 */
public final class Backlog {
    private static final long LONGEST_REST = Duration.ofSeconds(30).toNanos();
    // A batch is sized to take at most about this long, because it holds its locks until its end.
    private static final long BATCH_TIME = Duration.ofMillis(500).toNanos();
    // While new events wait, retries that fail get one part of the time, and the new events this many.
    private static final int NEW_EVENTS_SHARE = 4;
    // Nothing signals that a retry has come due.
    private static final int TICK_MILLIS = 20;

    /** The bytes of the records that nothing has looked at yet, and of all that are unfinished. */
    public record Sizes(long fresh, long unfinished) {}

    // A partition moves to the end when it has had its turn, and is removed when it is empty.
    private final Map<TopicPartition, Partition> partitions = new LinkedHashMap<>();
    // These include partitions that have been revoked.
    private final Map<TopicPartition, Partition> running = new HashMap<>();
    // So many events would have fitted the time of a batch in each partition's last step.
    private final Map<TopicPartition, Long> paces = new HashMap<>();
    // The dead-letter writer waits apart from the workers, so that the events that succeed do not wake it.
    private final Runnable wakeWriter;
    private final Policy policy;
    private final int workers;
    private final LongSupplier nanoTime;
    private final long origin;
    private long retriesResumeAt;
    private long retriesTurnAt;
    private boolean stopping;
    private boolean stopped;

    public Backlog(Policy policy, int workers, Runnable wakeWriter, LongSupplier nanoTime) {
        this.policy = policy;
        this.workers = workers;
        this.wakeWriter = wakeWriter;
        this.nanoTime = nanoTime;
        origin = nanoTime.getAsLong();
    }

    public synchronized void add(List<Delivery> deliveries) {
        for (Delivery delivery : deliveries) {
            partitions.computeIfAbsent(delivery.partition, place -> new Partition(policy.holds, policy.keysAtOnce))
                    .add(delivery, now());
        }
        notifyAll();
    }

    /** Waits for a record, for whose step the worker must then call end. It returns null after a stop. */
    public synchronized Delivery take() throws InterruptedException {
        Delivery delivery = null;
        for (long looked = now(); !stopped && (delivery = begin()) == null; looked = now()) {
            long rest = retriesResumeAt - looked;
            wait(partitions.isEmpty() ? 0 : rest > 0 ? Math.min(NANOSECONDS.toMillis(rest) + 1, TICK_MILLIS)
                    : TICK_MILLIS);
        }
        return delivery;
    }

    /** Returns a record that is ready, or null. */
    public synchronized Delivery begin() {
        long now = now();
        for (var entry : partitions.entrySet()) {
            Partition partition = entry.getValue();
            // After a rebalance, an attempt from the partition's previous assignment may still be running.
            Delivery next = running.getOrDefault(entry.getKey(), partition) != partition ? null
                    : partition.next(delivery -> isReady(delivery, partition, now), now >= retriesTurnAt);
            if (next != null) {
                partitions.put(next.partition, partitions.remove(next.partition));
                running.put(next.partition, partition);
                partition.begin(next, now);
                next.attempts += next.step == Step.ATTEMPT ? 1 : 0;
                return next;
            }
        }
        return null;
    }

    private boolean isReady(Delivery delivery, Partition partition, long now) {
        return now >= delivery.retryAt && switch (delivery.step) {
            case ATTEMPT -> !stopping && !partition.leaving
                    && (delivery.firstFailure == null || now >= retriesResumeAt);
            // A dead letter is finished even at the end, or the next owner would write another.
            case PARK -> true;
            case COPY, COPYING -> false;
        };
    }

    /** Returns a record that has begun, with those that may share its transaction. Several need endBatch. */
    public synchronized List<Delivery> extend(Delivery first, int limit) {
        long size = Math.min(limit, paces.getOrDefault(first.partition, 1L));
        List<Delivery> batch = first.owner.extend(first, (int) size);
        first.attempts -= batch.size() > 1 ? 1 : 0;
        return batch;
    }

    /** Names the event of a batch whose handler runs next. If the batch fails, it will not be in another. */
    public synchronized void reach(Delivery delivery) {
        delivery.owner.running.put(delivery, delivery.owner.running.remove(atWork(delivery.owner)));
        delivery.began = now();
        delivery.alone = true;
    }

    /** Takes the number of finished records, which is negative after a failure. That uses no attempt. */
    public synchronized void endBatch(List<Delivery> batch, int finished) {
        TopicPartition place = batch.get(0).partition;
        long begun = batch.stream().filter(delivery -> delivery.alone).count();
        Partition partition = batch.get(0).owner;
        release(atWork(partition), finished < 0 ? begun : finished);
        if (finished < 0 && begun == 0) { // No handler can be at fault.
            batch.forEach(delivery -> delivery.alone = true);
        }
        batch.subList(0, Math.max(finished, 0)).forEach(delivery -> partition.finish(delivery, now()));
        partition.putBack(batch.subList(Math.max(finished, 0), batch.size()));
        if (partition.bytes == 0) {
            partitions.remove(place, partition);
        }
        notifyAll();
    }

    /** A partition with a batch has only one. */
    private static Delivery atWork(Partition partition) {
        return partition.running.keySet().iterator().next();
    }

    /** Returns how long the step has taken. */
    private long release(Delivery delivery, long events) {
        long took = now() - delivery.owner.running.remove(delivery);
        if (delivery.owner.running.isEmpty()) {
            running.remove(delivery.partition);
        }
        paces.put(delivery.partition, events * BATCH_TIME / Math.max(took, 1));
        return took;
    }

    /** Ends a step. Without a failure, the record is finished. */
    public synchronized void end(Delivery delivery, Failure failure) {
        long now = now();
        Partition partition = delivery.owner;
        long took = release(delivery, 1);
        // Slow retries get at most half of the time, so that they cannot starve the rest.
        if (failure != null && delivery.firstFailure != null && delivery.step == Step.ATTEMPT) {
            long share = NEW_EVENTS_SHARE * took / workers;
            long owed = Math.min(Math.max(retriesTurnAt - now, 0) + share, share * policy.keysAtOnce);
            retriesTurnAt = now + Math.min(owed, LONGEST_REST);
            retriesResumeAt = now + Math.min(took / workers, LONGEST_REST);
        }
        partition.outage = failure != null && failure.kind == Kind.UNREACHABLE ? delivery : null;
        if (failure != null) {
            partition.hold(delivery);
            fail(delivery, failure, Duration.ofNanos(took));
        } else {
            partition.finish(delivery, now);
            if (partition.bytes == 0) {
                partitions.remove(delivery.partition, partition);
            }
        }
        notifyAll();
    }

    private void fail(Delivery delivery, Failure failure, Duration took) {
        delivery.waitsFor = failure.kind.word;
        if (delivery.step == Step.PARK) {
            resume(delivery, Step.PARK, Policy.outagePause(delivery));
            return;
        }
        delivery.failure = failure;
        delivery.sqlState = failure.sqlState();
        delivery.errorClass = failure.errorClass();
        delivery.errorPlace = failure.errorPlace();
        delivery.firstFailure = Objects.requireNonNullElseGet(delivery.firstFailure, Instant::now);
        delivery.attempts -= failure.kind == Kind.BEHIND || failure.kind == Kind.AHEAD ? 1 : 0;
        Duration pause = policy.pause(delivery, failure, took);
        if (pause != null) {
            resume(delivery, Step.ATTEMPT, pause);
        } else {
            delivery.outages = 0;
            resume(delivery, Step.COPY, Duration.ZERO);
            wakeWriter.run();
        }
    }

    /** Returns the records that are due for the dead-letter topic. The caller must resume each. */
    public synchronized List<Delivery> takeCopies() {
        long now = now();
        var due = new ArrayList<Delivery>();
        partitions.values().forEach(partition -> partition.takeCopies(now, due));
        return due;
    }

    public synchronized void resume(Delivery delivery, Step step, Duration pause) {
        delivery.owner.resume(delivery, step, now() + pause.toNanos());
        notifyAll();
    }

    public synchronized Sizes sizes(TopicPartition place) {
        Partition partition = partitions.get(place);
        return partition == null ? new Sizes(0, 0) : new Sizes(partition.freshBytes, partition.bytes);
    }

    public synchronized int waitingKeys(TopicPartition place) {
        return partitions.containsKey(place) ? partitions.get(place).waitingKeys() : 0;
    }

    public synchronized long bytes() {
        return partitions.values().stream().mapToLong(partition -> partition.bytes).sum();
    }

    /** Returns the oldest unfinished record, or null. */
    public synchronized Delivery oldest(TopicPartition place) {
        Partition partition = partitions.get(place);
        return partition == null ? null : partition.oldest();
    }

    /** Reports whether more than this many bytes wait only for their turn, in enough partitions for every worker. */
    public synchronized boolean hasWorkBeyond(long bytes) {
        var moving = partitions.values().stream().filter(Partition::isMoving).mapToLong(it -> it.freshBytes)
                .summaryStatistics();
        return moving.getCount() * policy.keysAtOnce >= workers && moving.getSum() > bytes;
    }

    /** Describes the partitions that have unfinished records. */
    public synchronized Map<TopicPartition, Snapshot> snapshots() {
        var snapshots = new HashMap<TopicPartition, Snapshot>();
        partitions.forEach((place, partition) -> snapshots.put(place, partition.snapshot(now())));
        return snapshots;
    }

    /** Begins no further attempt in these partitions, and waits for the records that are at work. */
    public synchronized void leave(Collection<TopicPartition> places, Duration limit) throws InterruptedException {
        places.stream().filter(partitions::containsKey).forEach(place -> partitions.get(place).leaving = true);
        await(() -> places.stream().noneMatch(this::isBusy), limit);
    }

    /** Drops the records of these partitions. Their next owner reads them again. */
    public synchronized void drop(Collection<TopicPartition> places) {
        places.forEach(partitions::remove);
    }

    public synchronized void dropAll() {
        partitions.clear();
    }

    /** Begins no further attempt, and returns the records that are still at work when the limit is over. */
    public synchronized List<Delivery> stop(Duration limit) throws InterruptedException {
        stopping = true;
        try {
            await(() -> running.isEmpty() && partitions.keySet().stream().noneMatch(this::isBusy), limit);
        } finally {
            stopped = true;
            notifyAll();
        }
        return running.values().stream().flatMap(partition -> partition.running.keySet().stream()).toList();
    }

    /** Returns how long no worker has been free. */
    public synchronized Duration stuckFor() {
        var began = running.values().stream().flatMap(partition -> partition.running.values().stream())
                .mapToLong(Long::longValue).summaryStatistics();
        return began.getCount() < workers ? Duration.ZERO : Duration.ofNanos(now() - began.getMax());
    }

    /** Reports whether a handler runs, or a dead letter is being written. */
    private boolean isBusy(TopicPartition place) {
        return running.containsKey(place) || (partitions.containsKey(place)
                && partitions.get(place).letters().anyMatch(letter -> letter.outages == 0));
    }

    private void await(BooleanSupplier done, Duration limit) throws InterruptedException {
        long deadline = System.nanoTime() + limit.toNanos();
        while (!done.getAsBoolean() && deadline - System.nanoTime() > 0) {
            NANOSECONDS.timedWait(this, deadline - System.nanoTime());
        }
    }

    private long now() {
        return nanoTime.getAsLong() - origin;
    }
}
