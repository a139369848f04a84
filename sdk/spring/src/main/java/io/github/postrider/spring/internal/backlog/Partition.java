package io.github.postrider.spring.internal.backlog;

import io.github.postrider.spring.internal.backlog.Delivery.Step;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Comparator;
import java.util.Deque;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.NavigableSet;
import java.util.Objects;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.Predicate;
import java.util.stream.Stream;

/** The unfinished records of one assignment of a partition. They begin in order, but step around keys that wait. */
public final class Partition {
    public static final int SHOWN_KEYS = 100;
    public static final long REPORT_AFTER = Duration.ofSeconds(10).toNanos();
    public static final long OVERDUE_AFTER = Duration.ofSeconds(30).toNanos();
    // Each waiting key keeps their count valid for this long, so counting takes a fixed share of the time.
    private static final long CENSUS_NANOS = 100_000;
    private static final Comparator<Delivery> DUE =
            Comparator.<Delivery>comparingLong(it -> it.retryAt).thenComparingLong(it -> it.sequence);

    /** A record that has failed or is running, and so holds up its key. The times are nanoseconds. */
    public record Blocker(Delivery delivery, long waited, long runningFor, long dueIn, int behind) {}

    /** The oldest unfinished record or null, the nanoseconds for which it has been that, and what holds up keys. */
    public record Snapshot(Delivery oldest, long stillFor, List<Blocker> blockers, Unlisted unlisted) {}

    /** Of the keys that a snapshot has no room for, how many belong in a report, and are overdue in each topic. */
    public record Unlisted(int reported, Map<String, Long> overdue) {}

    private record Key(String topic, byte[] bytes) {
        @Override
        public boolean equals(Object other) {
            return other instanceof Key key && topic.equals(key.topic) && Arrays.equals(bytes, key.bytes);
        }

        @Override
        public int hashCode() {
            return Arrays.hashCode(bytes);
        }
    }

    long bytes;
    long freshBytes;
    boolean leaving;
    /** These have the time at which their step began. */
    final Map<Delivery, Long> running = new LinkedHashMap<>();
    /** Only this record is tried, until it reaches the database. */
    Delivery outage;

    private final boolean asOneKey;
    private final int width;
    private final Deque<Delivery> fresh = new ArrayDeque<>();
    private final Map<Object, Deque<Delivery>> waiting = new LinkedHashMap<>();
    // The first record of each waiting key is in one of these, unless a worker or the dead-letter writer has it.
    private final NavigableSet<Delivery> untried = new TreeSet<>(DUE);
    private final NavigableSet<Delivery> retries = new TreeSet<>(DUE);
    private final NavigableSet<Delivery> copies = new TreeSet<>(DUE);
    private final NavigableSet<Delivery> parks = new TreeSet<>(DUE);
    private final Set<Delivery> letters = new LinkedHashSet<>();
    private final Set<Delivery> unfinished = new LinkedHashSet<>();
    private long moved;
    private long added;
    private List<Delivery> shown = List.of();
    private Unlisted unlisted;
    private long countAgainAt;

    Partition(boolean asOneKey, int width) {
        this.asOneKey = asOneKey;
        this.width = width;
    }

    void add(Delivery delivery, long now) {
        if (unfinished.isEmpty()) {
            moved = now;
        }
        delivery.owner = this;
        delivery.sequence = added++;
        fresh.add(delivery);
        unfinished.add(delivery);
        bytes += delivery.size;
        freshBytes += delivery.size;
    }

    int waitingKeys() {
        return waiting.size();
    }

    /** Returns the records that are becoming dead letters. */
    Stream<Delivery> letters() {
        return letters.stream();
    }

    /** Returns a record that can run, or null. A retry comes before a first attempt only if it is its turn. */
    Delivery next(Predicate<Delivery> isReady, boolean retriesTurn) {
        if (running.size() >= width) {
            return null;
        }
        if (outage != null) {
            return !running.containsKey(outage) && isReady.test(outage) ? outage : null;
        }
        while (!fresh.isEmpty() && waiting.containsKey(key(fresh.getFirst()))) {
            waiting.get(key(fresh.getFirst())).add(takeFresh());
        }
        Delivery first = untried.isEmpty() ? fresh.peekFirst() : untried.first();
        Delivery retry = retries.isEmpty() || (first != null && !retriesTurn) ? null : retries.first();
        for (Delivery candidate : new Delivery[] {parks.isEmpty() ? null : parks.first(), retry, first}) {
            if (candidate != null && isReady.test(candidate)) {
                return candidate;
            }
        }
        return null;
    }

    void takeCopies(long now, List<Delivery> taken) {
        while (!copies.isEmpty() && copies.first().retryAt <= now) {
            Delivery delivery = copies.pollFirst();
            delivery.step = Step.COPYING;
            taken.add(delivery);
        }
    }

    /** Sets the next step of a record that holds its key, and that the caller has had to itself. */
    void resume(Delivery delivery, Step step, long at) {
        delivery.step = step;
        delivery.retryAt = at;
        if (step == Step.ATTEMPT) {
            letters.remove(delivery);
            delivery.pack();
        } else {
            letters.add(delivery);
        }
        bytes -= delivery.size;
        delivery.weigh();
        bytes += delivery.size;
        queueOf(delivery).add(delivery);
    }

    private NavigableSet<Delivery> queueOf(Delivery delivery) {
        return switch (delivery.step) {
            case ATTEMPT -> delivery.firstFailure == null ? untried : retries;
            case COPY, COPYING -> copies;
            case PARK -> parks;
        };
    }

    void begin(Delivery delivery, long now) {
        if (fresh.peekFirst() == delivery) {
            takeFresh();
        }
        queueOf(delivery).remove(delivery);
        delivery.unpack();
        running.put(delivery, now);
        if (width > 1) { // A running key counts as waiting, so its later records queue behind this one.
            hold(delivery);
        }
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
            } else if (waiting.get(key(delivery)).getFirst() == delivery) {
                untried.add(delivery);
            }
        }
    }

    void hold(Delivery delivery) {
        waiting.computeIfAbsent(key(delivery), key -> new ArrayDeque<>(List.of(delivery)));
    }

    void finish(Delivery delivery, long now) {
        Deque<Delivery> queue = waiting.get(key(delivery));
        if (queue != null) {
            untried.remove(queue.removeFirst()); // A batch finishes several of one key.
            letters.remove(delivery);
            if (queue.isEmpty()) {
                waiting.remove(key(delivery));
            } else {
                untried.add(queue.getFirst());
            }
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
        return !fresh.isEmpty();
    }

    Snapshot snapshot(long now) {
        var behind = new HashMap<Delivery, Integer>();
        if (waiting.size() <= SHOWN_KEYS || now >= countAgainAt) {
            count(now);
        }
        for (Delivery head : shown) {
            Deque<Delivery> queue = waiting.get(key(head));
            if (queue != null && queue.getFirst() == head) {
                behind.put(head, queue.size() - 1);
            }
        }
        running.keySet().forEach(delivery -> behind.putIfAbsent(delivery, 0));
        var blockers = new ArrayList<Blocker>();
        behind.forEach((head, count) -> {
            if (head.began != null) {
                long runningFor = now - running.getOrDefault(head, now);
                blockers.add(new Blocker(head, now - head.began, runningFor, head.retryAt - now, count));
            }
        });
        blockers.sort(Comparator.comparingLong(blocker -> blocker.delivery().record.offset()));
        return new Snapshot(oldest(), unfinished.isEmpty() ? 0 : now - moved, blockers, unlisted);
    }

    /** Shows the keys that have waited longest, and one with each other reason. */
    private void count(long now) {
        var kinds = new HashSet<String>();
        var overdue = new HashMap<String, Long>();
        int reported = 0;
        shown = new ArrayList<>();
        for (Deque<Delivery> queue : waiting.values()) {
            Delivery head = queue.getFirst();
            long waited = head.began == null ? 0 : now - head.began;
            if (kinds.add(head.waitsFor) || shown.size() < SHOWN_KEYS || running.containsKey(head)) {
                shown.add(head);
                continue;
            }
            reported += isReported(head, waited) ? 1 : 0;
            if (waited >= OVERDUE_AFTER) {
                overdue.merge(head.originTopic, 1L, Long::sum);
            }
        }
        unlisted = new Unlisted(reported, overdue);
        countAgainAt = now + waiting.size() * CENSUS_NANOS;
    }

    public static boolean isReported(Delivery delivery, long waited) {
        return waited >= REPORT_AFTER && !delivery.waitsFor.equals("behind");
    }

    private Object key(Delivery delivery) {
        byte[] key = delivery.record.key();
        return asOneKey ? "" : new Key(delivery.originTopic, key == null ? new byte[0] : key);
    }

    private Delivery takeFresh() {
        freshBytes -= fresh.getFirst().size;
        return fresh.removeFirst();
    }
}
