package io.github.postrider.spring.internal.outbox;

import io.github.postrider.spring.OutboxEvent;
import io.github.postrider.spring.internal.base.Sha256;
import java.util.HashMap;
import java.util.Map;
import java.util.UUID;
import java.util.regex.Pattern;

/** Derives the ids of the events that one attempt writes, so that a cause which is applied again repeats them. */
public final class FollowUps {
    private static final Pattern UUID_V7 =
            Pattern.compile("(?i)[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}");

    private final String group;
    private final String cause;
    private final Map<String, Integer> counts = new HashMap<>();

    public FollowUps(String group, String cause) {
        this.group = group;
        this.cause = cause;
    }

    public UUID next(OutboxEvent event) {
        String kind = String.join("\0", event.type(), event.aggregateType(), event.aggregateId());
        int earlier = counts.merge(kind, 1, Integer::sum) - 1;
        String hash = Sha256.hex(String.join("\0", group, cause, kind, String.valueOf(earlier)));
        long high = Long.parseUnsignedLong(hash, 0, 16, 16);
        long low = Long.parseUnsignedLong(hash, 16, 32, 16) & ~(3L << 62) | 1L << 63;
        return UUID_V7.matcher(cause).matches()
                ? new UUID(UUID.fromString(cause).getMostSignificantBits() & ~0xfffL | high & 0xfff, low)
                : new UUID(high & ~0xf000L | 0x8000, low);
    }
}
