package io.github.postrider.spring.internal.backlog;

import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.Failure.Kind;
import io.github.postrider.spring.internal.base.GroupOptions.OnFailure;
import io.github.postrider.spring.internal.base.GroupSettings;
import java.time.Duration;
import java.util.function.LongSupplier;
import org.springframework.util.ConcurrentLruCache;

/** Decides what follows a failed attempt. It does no I/O. */
public final class Policy {
    public static final Duration FIRST_PAUSE = Duration.ofMillis(100);
    public static final Duration LONGEST_PAUSE = Duration.ofSeconds(30);
    public static final Duration ORIGINAL_CHECK = Duration.ofSeconds(1);
    private static final Duration LONGEST_OUTAGE_PAUSE = Duration.ofSeconds(5);
    private static final Duration SHORTEST_DELAY = Duration.ofMillis(10);
    // A longer one would overflow the clock's nanoseconds.
    private static final Duration LONGEST_DELAY = Duration.ofDays(36_500);

    final boolean holds;
    /** So many keys of a partition may be at work. */
    final int keysAtOnce;
    private final GroupSettings properties;
    private final LongSupplier nanoTime;
    // The time counts once for each type, or its events could keep the memory for waiting keys full.
    private final ConcurrentLruCache<String, Long> unknownSince;

    public Policy(GroupSettings properties, LongSupplier nanoTime) {
        this.properties = properties;
        this.nanoTime = nanoTime;
        holds = properties.options().onFailure() == OnFailure.HOLD;
        keysAtOnce = properties.options().partitionConcurrency();
        unknownSince = new ConcurrentLruCache<>(1000, type -> nanoTime.getAsLong());
    }

    /** Returns the pause before the next attempt, or null to give the event up. */
    Duration pause(Delivery delivery, Failure failure, Duration took) {
        Kind kind = failure.kind;
        // A database that has just gone down looks like an event that ends its connection.
        boolean firstLoss = kind == Kind.DISCONNECTED && !delivery.disconnected;
        delivery.disconnected = kind == Kind.DISCONNECTED;
        if (kind == Kind.RETRY_AFTER) {
            return min(max(failure.requestedDelay(), SHORTEST_DELAY), LONGEST_DELAY);
        }
        if (kind == Kind.AHEAD) {
            return Policy.ORIGINAL_CHECK;
        }
        if (kind == Kind.UNAVAILABLE || kind == Kind.UNREACHABLE) {
            return outagePause(delivery);
        }
        Duration pause = doubled(++delivery.failures, LONGEST_PAUSE);
        if (holds) {
            return pause;
        }
        Duration left = properties.options().retryFor().minus(delivery.failingFor);
        if (kind == Kind.UNKNOWN_TYPE) {
            long since = unknownSince.get(delivery.type);
            left = properties.options().unknownTypeFor().minusNanos(nanoTime.getAsLong() - since);
        }
        if (!kind.isRetried() || (left.compareTo(Duration.ZERO) <= 0 && !firstLoss)) {
            return null;
        }
        pause = min(pause, max(left, FIRST_PAUSE));
        delivery.failingFor = delivery.failingFor.plus(took).plus(pause);
        return pause;
    }

    public static Duration outagePause(Delivery delivery) {
        return doubled(++delivery.outages, LONGEST_OUTAGE_PAUSE);
    }

    private static Duration doubled(int times, Duration limit) {
        return min(FIRST_PAUSE.multipliedBy(1L << Math.min(times - 1, 16)), limit);
    }

    private static Duration min(Duration one, Duration other) {
        return one.compareTo(other) < 0 ? one : other;
    }

    private static Duration max(Duration one, Duration other) {
        return one.compareTo(other) > 0 ? one : other;
    }
}
