package io.github.postrider.spring.internal.position;

import io.github.postrider.spring.internal.base.json.Json;
import java.util.Map;

/** The rules for a partition's position: the offset before which this database has finished everything. */
public final class Position {
    /** Stands for an offset or a row that does not exist. */
    public static final long NONE = -1;
    static final String STREAM_PREFIX = "position ";
    /** Holds the time at which this database began to keep the group's positions. No topic has such a name. */
    public static final Row SINCE = new Row(STREAM_PREFIX + "*", "since");

    public static final String RESTORED = "the database has lost the partition's saved position, as after a restore";
    /** In an offset's metadata, a JSON object follows this. */
    public static final String REPORT_PREFIX = "postrider waiting=";
    private static final int MAX_STREAM = 255;

    /** Names a partition's row in inbox_watermarks. A recreated topic has another id, and so starts afresh. */
    public record Row(String stream, String key) {
        /** The id is in hex, or empty if Kafka has no topic ids. */
        public static Row of(String topic, String topicId, int partition) {
            String stream = STREAM_PREFIX + topic;
            return new Row(stream.substring(0, Math.min(stream.length(), MAX_STREAM)),
                    (topicId.isEmpty() ? "" : topicId + ":") + partition);
        }

        public String topicId() {
            return key.substring(0, Math.max(key.indexOf(':'), 0));
        }

        public String partition() {
            return key.substring(key.indexOf(':') + 1);
        }
    }

    /** Says who has committed an offset. */
    public enum Mark {
        /** An operator, another client, or a member that keeps no position. */
        UNMARKED,
        /** A member that had saved it in its database, which need not be this one. */
        SAVED,
        /** A member that read an earlier topic with the same name. */
        STALE;

        public static Mark of(String metadata, long offset, String topicId) {
            Map<?, ?> report = report(metadata);
            long position = number(report.get("position"));
            if (position != NONE && position != offset) {
                return UNMARKED;
            }
            if (report.get("topic_id") instanceof String id && !id.isEmpty() && !topicId.isEmpty()
                    && !id.equals(topicId)) {
                return STALE;
            }
            return position != NONE ? SAVED : UNMARKED;
        }
    }

    /** Where to read from, and what the row must first be. If the log starts after that, records are lost. */
    public record Start(long offset, long row) {
        public static Start of(long committed, Mark mark, long row, boolean missed, long logStart, long logEnd) {
            if (mark == Mark.SAVED && row == NONE && missed) {
                return new Start(logStart, 0);
            }
            if (committed == NONE || mark == Mark.STALE) {
                return new Start(Math.max(logStart, row), row == NONE ? logStart : row);
            }
            // Other clients commit the offset of the marker that follows their last record.
            long offset = mark == Mark.UNMARKED && committed + 1 == logStart ? logStart : committed;
            long raised = offset <= logEnd && (mark == Mark.UNMARKED || row == NONE) ? Math.max(row, offset) : row;
            return raised == NONE ? new Start(Math.max(logStart, offset), logStart)
                    : new Start(Math.max(logStart, Math.min(offset, raised)), raised);
        }

        /** Whether somebody else's offset passes over the records from the row up to itself. */
        public static boolean skips(long committed, Mark mark, long row, long logEnd) {
            return mark == Mark.UNMARKED && row != NONE && committed > row && committed <= logEnd;
        }
    }

    private Position() {}

    /** Tells a missing row that this database would have got from one of tables that are new, or were emptied. */
    public static boolean isMissed(long since, long assigned) {
        return since > 0 && assigned > since;
    }

    /** Returns when an offset's owner got the partition, in Unix milliseconds, or 0. */
    public static long assigned(String metadata) {
        return Math.max(number(report(metadata).get("assigned")), 0);
    }

    /**
     * Returns the JSON fields that mark a saved offset, each followed by a comma. Without one, the id still helps,
     * because a commit can reach a topic that has just been recreated.
     */
    public static String mark(long saved, long assigned, String topicId) {
        return (saved == NONE ? "" : "\"position\":" + saved + ",\"assigned\":" + assigned + ",")
                + (topicId.isEmpty() ? "" : "\"topic_id\":\"" + topicId + "\",");
    }

    /** Every commit but an owner's last has this field, so the next owner can tell whether it died. */
    public static String owned() {
        return "\"owned\":true,";
    }

    public static boolean isOwned(String metadata) {
        return Boolean.TRUE.equals(report(metadata).get("owned"));
    }

    /** Returns the fields of an offset's metadata, or none if it is unreadable. Python's client appends a NUL. */
    public static Map<?, ?> report(String metadata) {
        return metadata.startsWith(REPORT_PREFIX) ? Json.leadingObject(metadata.substring(REPORT_PREFIX.length()))
                : Map.of();
    }

    private static long number(Object field) {
        return field instanceof Integer || field instanceof Long ? Math.max(((Number) field).longValue(), NONE) : NONE;
    }
}
