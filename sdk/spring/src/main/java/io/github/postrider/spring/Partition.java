package io.github.postrider.spring;

import java.nio.ByteBuffer;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.Deque;
import java.util.HashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.function.Predicate;
import java.util.stream.Stream;

/** The unfinished records of one assignment of a partition. They run in order, but step around the keys that wait. */
final class Partition {
    static final int MAX_WAITING_KEYS = 100;

    /** A record that has failed or is running, and so holds up its key. The times are nanoseconds. */
    record Blocker(Delivery delivery, long waited, long runningFor, long dueIn, int behind) {}

    /** The oldest unfinished record or null, the nanoseconds for which it has been that, and what holds up keys. */
    record Snapshot(Delivery oldest, long stillFor, List<Blocker> blockers) {}

    long bytes;
    long freshBytes;
    boolean leaving;
    Delivery running;
    /** Only this record is tried, until it reaches the database. */
    Delivery outage;

    private final boolean asOneKey;
    private final Deque<Delivery> fresh = new ArrayDeque<>();
    private final Map<Object, Deque<Delivery>> waiting = new HashMap<>();
    private final Set<Delivery> unfinished = new LinkedHashSet<>();
    private long moved;
    private long began;

    Partition(boolean asOneKey) {
        this.asOneKey = asOneKey;
    }

    void add(Delivery delivery, long now) {
        if (unfinished.isEmpty()) {
            moved = now;
        }
        fresh.add(delivery);
        unfinished.add(delivery);
        bytes += delivery.size;
        freshBytes += delivery.size;
    }

    /** Returns the first record of each waiting key. */
    Stream<Delivery> heads() {
        return waiting.values().stream().map(Deque::getFirst);
    }

    /** Returns the oldest record that can run, or null. */
    Delivery next(Predicate<Delivery> isReady) {
        if (outage != null) {
            return isReady.test(outage) ? outage : null;
        }
        while (!fresh.isEmpty() && waiting.containsKey(key(fresh.getFirst()))) {
            waiting.get(key(fresh.getFirst())).add(takeFresh());
        }
        return heads().filter(isReady).min(Comparator.comparingLong(head -> head.record.offset())).orElseGet(() ->
                !fresh.isEmpty() && waiting.size() < MAX_WAITING_KEYS && isReady.test(fresh.getFirst())
                        ? fresh.getFirst() : null);
    }

    void begin(Delivery delivery, long now) {
        if (fresh.peekFirst() == delivery) {
            takeFresh();
        }
        running = delivery;
        began = now;
        if (delivery.began == null) {
            delivery.began = now;
        }
    }

    /** Returns the record that has begun, and those that can follow it in its transaction. */
    List<Delivery> extend(Delivery first, int limit) {
        if (limit < 2 || !first.canShare()) {
            return List.of(first);
        }
        if (waiting.containsKey(key(first))) {
            return waiting.get(key(first)).stream().limit(limit).takeWhile(Delivery::canShare).toList();
        }
        var batch = new ArrayList<>(List.of(first));
        while (batch.size() < limit && !fresh.isEmpty() && fresh.getFirst().canShare()) {
            Delivery next = takeFresh();
            Objects.requireNonNullElse(waiting.get(key(next)), batch).add(next);
        }
        return batch;
    }

    /** Undoes extend for the end of a batch. Those of a waiting key have stayed in its queue. */
    void putBack(List<Delivery> deliveries) {
        for (int i = deliveries.size() - 1; i >= 0; i--) {
            Delivery delivery = deliveries.get(i);
            delivery.began = null;
            if (!waiting.containsKey(key(delivery))) {
                fresh.addFirst(delivery);
                freshBytes += delivery.size;
            }
        }
    }

    void hold(Delivery delivery) {
        waiting.computeIfAbsent(key(delivery), key -> new ArrayDeque<>(List.of(delivery)));
    }

    void finish(Delivery delivery, long now) {
        Deque<Delivery> queue = waiting.get(key(delivery));
        if (queue != null && queue.removeFirst() == delivery && queue.isEmpty()) {
            waiting.remove(key(delivery));
        }
        if (unfinished.iterator().next() == delivery) {
            moved = now;
        }
        unfinished.remove(delivery);
        bytes -= delivery.size;
    }

    Delivery oldest() {
        return unfinished.isEmpty() ? null : unfinished.iterator().next();
    }

    /** Whether it has records that need only a worker and the database. */
    boolean isMoving() {
        return !fresh.isEmpty() && waiting.size() < MAX_WAITING_KEYS;
    }

    Snapshot snapshot(long now) {
        var behind = new HashMap<Delivery, Integer>();
        waiting.values().forEach(queue -> behind.put(queue.getFirst(), queue.size() - 1));
        if (running != null) {
            behind.putIfAbsent(running, 0);
        }
        var blockers = new ArrayList<Blocker>();
        behind.forEach((head, count) -> {
            if (head.began != null) {
                long runningFor = head == running ? now - began : 0;
                blockers.add(new Blocker(head, now - head.began, runningFor, head.retryAt - now, count));
            }
        });
        blockers.sort(Comparator.comparingLong(blocker -> blocker.delivery().record.offset()));
        return new Snapshot(oldest(), unfinished.isEmpty() ? 0 : now - moved, blockers);
    }

    private Object key(Delivery delivery) {
        byte[] key = delivery.record.key();
        return asOneKey ? "" : Arrays.asList(delivery.originTopic, ByteBuffer.wrap(key == null ? new byte[0] : key));
    }

    private Delivery takeFresh() {
        freshBytes -= fresh.getFirst().size;
        return fresh.removeFirst();
    }
}
