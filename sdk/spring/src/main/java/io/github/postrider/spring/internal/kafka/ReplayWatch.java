package io.github.postrider.spring.internal.kafka;

import java.time.Duration;
import java.util.function.LongSupplier;
import java.util.function.Supplier;

/**
 * Tells whether the group is working through a replay. New events of a parked key then wait in place, because as dead
 * letters they would park a busy key again after every replay.
 */
public final class ReplayWatch {
    public static final Duration CHECK = Duration.ofMillis(250);
    // `deadletters replay` pauses before it looks for records that it has missed, and then replays those.
    public static final Duration GRACE = Duration.ofSeconds(5);
    // New events stop waiting for a replay that has made no progress for this long.
    public static final Duration TIMEOUT = Duration.ofSeconds(60);

    /**
     * The sums of the replay topic's end offsets and of the committed ones.
     *
     * @param awaitsOriginal whether a replay does. After a restore, its original can be the very event that asks.
     */
    record Progress(long end, long done, boolean awaitsOriginal) {}

    private final Supplier<Progress> kafka;
    private final LongSupplier nanoTime;
    private Progress progress = new Progress(0, 0, false);
    private long checked;
    private long changed;

    /** The supplier returns null if Kafka does not answer. */
    ReplayWatch(Supplier<Progress> kafka, LongSupplier nanoTime) {
        this.kafka = kafka;
        this.nanoTime = nanoTime;
        checked = nanoTime.getAsLong() - TIMEOUT.toNanos();
        changed = checked;
    }

    boolean isUnderWay() {
        if (!isWithin(checked, CHECK)) {
            Progress found = kafka.get();
            if (found != null && !found.equals(progress)) {
                progress = found;
                if (found.done() < found.end() || isWithin(checked, GRACE)) {
                    changed = nanoTime.getAsLong();
                }
            }
            checked = nanoTime.getAsLong();
        }
        return !progress.awaitsOriginal() && isWithin(changed, progress.done() < progress.end() ? TIMEOUT : GRACE);
    }

    private boolean isWithin(long time, Duration limit) {
        return nanoTime.getAsLong() - time < limit.toNanos();
    }
}
