package io.github.postrider.spring;

import java.sql.SQLException;
import java.sql.SQLTransientConnectionException;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.stream.Stream;

/** Why an attempt failed. Its own message is safe to log, but those of its causes can quote the payload. */
final class Failure extends RuntimeException {
    static final String HANDLER_FAILED = "the handler failed";
    private static final long serialVersionUID = 1;

    enum Kind {
        /** The event is not at fault, so it never becomes a dead letter. */
        UNAVAILABLE(null),
        RETRIABLE("retriable"),
        UNKNOWN_TYPE("retriable"),
        PERMANENT("permanent"),
        UNDECODABLE("undecodable"),
        NO_ID("no-id");

        final String deadLetterClass;

        Kind(String deadLetterClass) {
            this.deadLetterClass = deadLetterClass;
        }
    }

    // These mean a lost connection, a deadlock or lock timeout, or a server that is full, read-only or stopping.
    private static final String TRANSIENT_STATES = "08...|40...|53100|53300|55P03|57P..|25006";
    private static final Set<Integer> TRANSIENT_MYSQL_CODES =
            Set.of(1020, 1021, 1040, 1047, 1053, 1114, 1205, 1213, 1290, 1792, 1836, 1927, 3101, 4031);

    // A unique or foreign key depends on other rows, so a race or a late parent cures itself.
    private static final String CONFLICT_STATES = "23001|23503|23505|23P01";
    private static final Set<Integer> CONFLICT_MYSQL_CODES = Set.of(1022, 1062, 1216, 1217, 1451, 1452, 1586);

    // These mean invalid data or any other violated constraint.
    private static final String PERMANENT_STATES = "22...|23...";
    private static final Set<Integer> PERMANENT_MYSQL_CODES = Set.of(3819, 4025);

    final Kind kind;

    Failure(Kind kind, String message) {
        this(kind, message, null);
    }

    Failure(Kind kind, String message, Throwable cause) {
        super(message, cause);
        this.kind = kind;
    }

    /** Classifies an error of a handler or of its commit, however Spring or JPA has wrapped it. */
    static Failure of(Throwable error) {
        if (error instanceof Failure failure) {
            return failure;
        }
        if (hasSqlError(error, TRANSIENT_STATES, TRANSIENT_MYSQL_CODES)
                || chain(error).stream().anyMatch(Failure::isLostConnection)) {
            return new Failure(Kind.UNAVAILABLE, "the database is busy or unavailable", error);
        }
        boolean refused = hasSqlError(error, PERMANENT_STATES, PERMANENT_MYSQL_CODES)
                && !hasSqlError(error, CONFLICT_STATES, CONFLICT_MYSQL_CODES);
        boolean permanent = refused || chain(error).stream().anyMatch(PermanentException.class::isInstance);
        return new Failure(permanent ? Kind.PERMANENT : Kind.RETRIABLE, HANDLER_FAILED, error);
    }

    private static boolean isLostConnection(Throwable error) {
        // This is a pool's timeout. MariaDB's driver also uses the class for errors of the server, such as SIGNAL.
        if (error instanceof SQLTransientConnectionException e) {
            return e.getErrorCode() <= 0 || e.getCause() != null;
        }
        // HikariCP has no SQLSTATE for a connection that it has closed after an earlier error.
        return error instanceof SQLException && "Connection is closed".equals(error.getMessage());
    }

    static boolean hasSqlError(Throwable error, String states, Set<Integer> codes) {
        return chain(error).stream().anyMatch(cause -> cause instanceof SQLException e
                && (String.valueOf(e.getSQLState()).matches(states) || codes.contains(e.getErrorCode())));
    }

    /** Returns the text for a dead letter, which holds the payload anyway. */
    String reason() {
        var text = new StringBuilder(getMessage());
        for (Throwable cause : chain(getCause())) {
            if (cause.getMessage() == null) {
                text.append(": ").append(cause.getClass().getSimpleName());
            } else if (text.indexOf(cause.getMessage()) < 0) {
                text.append(": ").append(cause.getClass().getSimpleName()).append(": ").append(cause.getMessage());
            }
        }
        return text.toString();
    }

    /** Returns the text for the log, which leaves out the causes' messages. */
    String redacted(boolean withFrames) {
        var text = new StringBuilder(getMessage());
        StackTraceElement[] frames = {};
        for (Throwable cause : chain(getCause())) {
            text.append(": ").append(cause.getClass().getName());
            if (cause instanceof SQLException e) {
                text.append(" (SQLSTATE %s, code %d)".formatted(e.getSQLState(), e.getErrorCode()));
            }
            frames = cause.getStackTrace();
        }
        if (withFrames) {
            Stream.of(frames).forEach(frame -> text.append("\n\tat ").append(frame));
        }
        return text.toString();
    }

    /** The limit guards against a cycle of causes. */
    private static List<Throwable> chain(Throwable error) {
        return Stream.iterate(error, Objects::nonNull, Throwable::getCause).limit(20).toList();
    }
}
