package io.github.postrider.spring.internal.outbox;

import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.outbox.OutboxRow.Computed;
import io.github.postrider.spring.internal.schema.OutboxTable;
import java.time.Instant;
import java.time.LocalDateTime;
import java.time.ZoneId;
import java.time.temporal.ChronoUnit;
import java.util.Optional;
import org.springframework.util.Assert;

/** Converts the time at which a scheduled event is due, by the rules of the Go writer. */
final class Schedule {
    // This leaves room for any zone, and for the time that marks a dead row.
    private static final Instant LAST = Instant.parse("9999-01-01T00:00:00Z");
    // After this, MySQL's CONVERT_TZ may silently stop converting.
    private static final Instant LAST_IN_SESSION_ZONE = Instant.parse("2038-01-19T00:00:00Z");

    private Schedule() {}

    /** Returns the value of next_retry_at, or nothing if the event is due. */
    static Optional<Object> dueValue(Instant at, ZoneId zone, OutboxTable table) {
        Assert.isTrue(!at.isAfter(LAST), "notBefore is after 9999-01-01; use an earlier time");
        if (!at.isAfter(Instant.now())) {
            return Optional.empty();
        }
        String type = table.type("next_retry_at");
        Assert.isTrue(table.types().isEmpty() || type.startsWith("timestamp") || type.startsWith("datetime"),
                "notBefore needs a time column named next_retry_at that the user may write; add or grant it");
        // Rounding down would make the event early. Only Postrider's table is known to keep fractions of a second.
        ChronoUnit step = table.own() ? ChronoUnit.MICROS : ChronoUnit.SECONDS;
        Instant due = at.minusNanos(1).truncatedTo(step).plus(1, step);
        if (table.own() || type.endsWith("with time zone")) {
            return Optional.of(table.database().inUtc(due));
        }
        return Optional.of(zone != null ? unambiguous(due, zone) : inSessionZone(due, table.database()));
    }

    /** Moves a time out of the hour that repeats when clocks go back, where it would be due in the first pass. */
    private static LocalDateTime unambiguous(Instant due, ZoneId zone) {
        var local = due.atZone(zone);
        return local.equals(local.withEarlierOffsetAtOverlap())
                ? local.toLocalDateTime()
                : zone.getRules().getTransition(local.toLocalDateTime()).getDateTimeBefore();
    }

    private static Computed inSessionZone(Instant due, Database database) {
        if (!database.isMySqlOrMariaDb()) {
            return new Computed("CAST(? AS TIMESTAMP WITH TIME ZONE)", database.inUtc(due));
        }
        Assert.isTrue(!due.isAfter(LAST_IN_SESSION_ZONE),
                "notBefore is after 2038-01-19; use an earlier time, or pass a zone to withTable");
        return new Computed("CONVERT_TZ(?, '+00:00', @@session.time_zone)", database.inUtc(due));
    }
}
