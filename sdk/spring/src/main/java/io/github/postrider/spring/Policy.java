package io.github.postrider.spring;

import io.github.postrider.spring.Failure.Kind;
import io.github.postrider.spring.PostriderProperties.OnFailure;
import java.time.Duration;
import java.util.function.LongSupplier;
import org.springframework.util.ConcurrentLruCache;

/** Decides what follows a failed attempt. It does no I/O. */
final class Policy {
    private static final Duration FIRST_PAUSE = Duration.ofMillis(100);
    private static final Duration MAX_PAUSE = Duration.ofSeconds(5);

    private final PostriderProperties properties;
    private final LongSupplier nanoTime;
    // The time counts once for each type, or every record of it would stop its partition again.
    private final ConcurrentLruCache<String, Long> unknownSince;

    Policy(PostriderProperties properties, LongSupplier nanoTime) {
        this.properties = properties;
        this.nanoTime = nanoTime;
        unknownSince = new ConcurrentLruCache<>(1000, type -> nanoTime.getAsLong());
    }

    boolean givesUp(Delivery delivery, Failure failure) {
        return properties.onFailure() != OnFailure.HOLD && switch (failure.kind) {
            case UNAVAILABLE -> false;
            case RETRIABLE -> delivery.failingFor.compareTo(properties.retryFor()) >= 0;
            case UNKNOWN_TYPE -> {
                long since = unknownSince.get(delivery.type);
                yield Duration.ofNanos(nanoTime.getAsLong() - since).compareTo(properties.unknownTypeFor()) >= 0;
            }
            case PERMANENT, UNDECODABLE, NO_ID -> true;
        };
    }

    /** Returns the pause before the next attempt, and counts the time unless the event was not at fault. */
    Duration scheduleRetry(Delivery delivery, Failure failure, Duration took) {
        Duration doubled = FIRST_PAUSE.multipliedBy(1L << Math.min(delivery.attempts - 1, 10));
        Duration pause = doubled.compareTo(MAX_PAUSE) < 0 ? doubled : MAX_PAUSE;
        if (failure.kind == Kind.RETRIABLE) {
            delivery.failingFor = delivery.failingFor.plus(took).plus(pause);
        }
        return pause;
    }
}
