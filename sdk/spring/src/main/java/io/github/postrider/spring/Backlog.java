package io.github.postrider.spring;

import static java.util.concurrent.TimeUnit.NANOSECONDS;

import io.github.postrider.spring.PostriderConsumer.Wait;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Comparator;
import java.util.Deque;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.BooleanSupplier;
import java.util.function.LongSupplier;
import org.apache.kafka.common.TopicPartition;

/**
 * The fetched records, between the thread that polls Kafka and the workers that run handlers. Each partition has at
 * most one record at work, and a wait for a retry holds no worker.
 */
final class Backlog {
    private static final Duration SLOW_HANDLER = Duration.ofSeconds(10);
    private static final long LONGEST_REST = Duration.ofSeconds(30).toNanos();

    private static final class Queue {
        final Deque<Delivery> records = new ArrayDeque<>();
        long bytes;
        long retryAt;
        boolean leaving;
    }

    private record Attempt(Delivery delivery, long began) {}

    // A partition moves to the end when it has had its turn, and is removed when it is empty.
    private final Map<TopicPartition, Queue> queues = new LinkedHashMap<>();
    // These include partitions that have been revoked.
    private final Map<TopicPartition, Attempt> running = new HashMap<>();
    private final int workers;
    private final LongSupplier nanoTime;
    private final long origin;
    private long retriesResumeAt;
    private boolean stopped;

    Backlog(int workers, LongSupplier nanoTime) {
        this.workers = workers;
        this.nanoTime = nanoTime;
        origin = nanoTime.getAsLong();
    }

    synchronized void add(List<Delivery> deliveries) {
        for (Delivery delivery : deliveries) {
            Queue queue = queues.computeIfAbsent(delivery.partition, partition -> new Queue());
            queue.records.add(delivery);
            queue.bytes += delivery.size;
        }
        notifyAll();
    }

    /** Waits for a record to attempt, after which the worker must call end. It returns null after a stop. */
    synchronized Delivery take() throws InterruptedException {
        Delivery delivery = null;
        while (!stopped && (delivery = begin()) == null) {
            // Nothing signals that a retry has come due.
            wait(queues.isEmpty() ? 0 : 20);
        }
        return delivery;
    }

    /** Returns a record that is ready, or null. */
    synchronized Delivery begin() {
        long now = now();
        for (var entry : queues.entrySet()) {
            Queue queue = entry.getValue();
            Delivery first = queue.records.getFirst();
            // After a rebalance, an attempt from the partition's previous assignment may still be running.
            if (!queue.leaving && !running.containsKey(first.partition)
                    && (first.attempts == 0 || now >= Math.max(queue.retryAt, retriesResumeAt))) {
                queues.put(first.partition, queues.remove(first.partition));
                running.put(first.partition, new Attempt(first, now));
                first.attempts++;
                return first;
            }
        }
        return null;
    }

    /** Ends an attempt. The pause is the time until the next one, or null if the record is finished. */
    synchronized void end(Delivery delivery, Duration pause) {
        long now = now();
        long took = now - running.remove(delivery.partition).began();
        // Slow retries get at most half of the time, so that they cannot starve the rest.
        if (delivery.attempts > 1) {
            retriesResumeAt = now + Math.min(took / workers, LONGEST_REST);
        }
        Queue queue = queues.get(delivery.partition);
        if (queue != null && queue.records.getFirst() == delivery) {
            if (pause != null) {
                queue.retryAt = now + pause.toNanos();
            } else {
                queue.bytes -= queue.records.removeFirst().size;
                if (queue.records.isEmpty()) {
                    queues.remove(delivery.partition);
                }
            }
        }
        notifyAll();
    }

    synchronized long bytes(TopicPartition partition) {
        Queue queue = queues.get(partition);
        return queue == null ? 0 : queue.bytes;
    }

    /** Returns the partition's first unfinished record, or null. */
    synchronized Delivery first(TopicPartition partition) {
        Queue queue = queues.get(partition);
        return queue == null ? null : queue.records.getFirst();
    }

    /** Begins no further record of these partitions, and waits for those that are at work. */
    synchronized void leave(Collection<TopicPartition> partitions, Duration limit) throws InterruptedException {
        partitions.stream().filter(queues::containsKey).forEach(partition -> queues.get(partition).leaving = true);
        await(() -> partitions.stream().noneMatch(running::containsKey), limit);
    }

    /** Drops the records of these partitions. Their next owner reads them again. */
    synchronized void drop(Collection<TopicPartition> partitions) {
        partitions.forEach(queues::remove);
    }

    synchronized void dropAll() {
        queues.clear();
    }

    /** Begins no further record, and returns those that are still at work when the limit is over. */
    synchronized List<Delivery> stop(Duration limit) throws InterruptedException {
        stopped = true;
        notifyAll();
        await(running::isEmpty, limit);
        return running.values().stream().map(Attempt::delivery).toList();
    }

    /** Returns how long no worker has been free. */
    synchronized Duration stuckFor() {
        return running.size() < workers ? Duration.ZERO
                : Duration.ofNanos(now() - running.values().stream().mapToLong(Attempt::began).max().orElseThrow());
    }

    synchronized List<Wait> waits() {
        var firsts = new HashMap<TopicPartition, Delivery>();
        queues.forEach((partition, queue) -> firsts.put(partition, queue.records.getFirst()));
        running.forEach((partition, attempt) -> firsts.put(partition, attempt.delivery()));
        var waits = new ArrayList<Wait>();
        firsts.forEach((partition, first) -> {
            Attempt attempt = running.get(partition);
            Duration took = Duration.ofNanos(attempt == null ? 0 : now() - attempt.began());
            String reason = took.compareTo(SLOW_HANDLER) > 0
                    ? "its handler has run for " + took.toSeconds() + " s" : first.lastFailure;
            if (reason != null) {
                waits.add(new Wait(partition.topic(), partition.partition(), first.record.offset(), first.id,
                        first.attempts, reason));
            }
        });
        waits.sort(Comparator.comparing(Wait::topic).thenComparing(Wait::partition));
        return waits;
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
