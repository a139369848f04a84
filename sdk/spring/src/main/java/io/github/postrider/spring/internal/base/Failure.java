package io.github.postrider.spring.internal.base;

import io.github.postrider.spring.PermanentException;
import io.github.postrider.spring.RetryAfterException;
import java.lang.reflect.Field;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Objects;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.springframework.util.ReflectionUtils;

/** Why an attempt failed. Its own message is safe to log, but those of its causes can quote the payload. */
public final class Failure extends RuntimeException {
    public static final String HANDLER_FAILED = "the handler failed";
    private static final long serialVersionUID = 1;
    // The exceptions of these libraries repeat the driver's text or the SQL.
    private static final String WRAPPERS =
            "(org\\.(springframework|hibernate|mybatis|apache\\.ibatis|jooq|jdbi)|jakarta\\.persistence)\\..*";
    // A handler may copy such a text from a wrapper that it then drops.
    private static final String QUOTED_ERROR =
            "(?s)(\\w+Callback; |could not execute |### Error |ERROR: [^\\n]*\\n +Detail: |Duplicate entry ').*";
    private static final Pattern PLATFORM = Pattern.compile("(java|jdk|sun|org\\.springframework)\\.");
    private static final Pattern ROOT_PACKAGE = Pattern.compile("^((\\w+\\.){0,2}).*");
    private static final String OWN_PACKAGE = PermanentException.class.getPackageName() + ".";
    private static final int MAX_CAUSES = 50;

    public enum Kind {
        /** The event is not at fault, so it never becomes a dead letter. */
        UNAVAILABLE("retriable", "database"),
        /** The database takes no connection, so other keys need not be tried. */
        UNREACHABLE("retriable", "database"),
        /** The connection was lost in the handler. If the database is down, the next attempt shows that. */
        DISCONNECTED("retriable", "database"),
        RETRY_AFTER("retriable", "retry-after"),
        TIMEOUT("retriable", "timeout"),
        RETRIABLE("retriable", "retriable"),
        UNKNOWN_TYPE("retriable", "no-handler"),
        /** A replay has come before its original. */
        AHEAD("retriable", "behind"),
        PERMANENT("permanent", "permanent"),
        UNDECODABLE("undecodable", "undecodable"),
        NO_ID("no-id", "no-id"),
        BEHIND("behind", "behind");

        public final String deadLetterClass;
        /** The word under which operators see the wait. */
        public final String word;

        Kind(String deadLetterClass, String word) {
            this.deadLetterClass = deadLetterClass;
            this.word = word;
        }

        public boolean isRetried() {
            return deadLetterClass.equals("retriable");
        }
    }

    public final Kind kind;
    private boolean outage;

    public Failure(Kind kind, String message) {
        this(kind, message, null);
    }

    public Failure(Kind kind, String message, Throwable cause) {
        super(message, cause);
        this.kind = kind;
    }

    /** Classifies an error of a handler or of its commit, however Spring or JPA has wrapped it. */
    public static Failure of(Throwable error) {
        if (error instanceof Failure failure) {
            return failure;
        }
        List<Throwable> tree = tree(error);
        if (tree.stream().anyMatch(PermanentException.class::isInstance)) {
            return new Failure(Kind.PERMANENT, HANDLER_FAILED, error);
        }
        if (tree.stream().anyMatch(RetryAfterException.class::isInstance)) {
            return new Failure(Kind.RETRY_AFTER, HANDLER_FAILED, error);
        }
        if (tree.stream().anyMatch(e -> e instanceof SQLException sql && DatabaseError.isClosed(sql))) {
            return disconnected(error);
        }
        DatabaseError stated = DatabaseError.in(tree);
        return switch (stated == null ? DatabaseError.Cause.EVENT : stated.cause()) {
            case DATABASE -> new Failure(Kind.UNAVAILABLE, "the database is busy or unavailable", error);
            case DISCONNECT -> disconnected(error);
            case TIMEOUT -> new Failure(Kind.TIMEOUT, HANDLER_FAILED, error);
            case EVENT -> new Failure(Kind.RETRIABLE, HANDLER_FAILED, error);
        };
    }

    public static Failure outage(String message) {
        var failure = new Failure(Kind.UNAVAILABLE, message);
        failure.outage = true;
        return failure;
    }

    public static Failure undecodable(String message) {
        return new Failure(Kind.UNDECODABLE, message);
    }

    public static Failure disconnected(Throwable error) {
        return new Failure(Kind.DISCONNECTED, "the database connection was lost; if that repeats, the handler may "
                + "outlast idle_in_transaction_session_timeout, wait_timeout or a time limit of its own", error);
    }

    /** The consumer's own statements quote no row, so their errors keep their text. */
    public static Failure unusable(Throwable error) {
        if (error instanceof Failure failure) {
            return failure;
        }
        String text = error instanceof SQLException ? Names.printable(": " + error.getMessage()) : "";
        return new Failure(Kind.UNAVAILABLE, "cannot use the inbox" + text, error);
    }

    /** For an error of the consumer's own statements, reports whether the database did not answer. */
    public boolean isOutage() {
        return outage || tree(getCause()).stream()
                .anyMatch(e -> e instanceof SQLException sql && DatabaseError.isOutage(sql));
    }

    /** The field is read by reflection, because an accessor for this package would be part of the API. */
    public Duration requestedDelay() {
        Field delay = ReflectionUtils.findField(RetryAfterException.class, "delay");
        ReflectionUtils.makeAccessible(delay);
        return (Duration) ReflectionUtils.getField(delay,
                tree(getCause()).stream().filter(RetryAfterException.class::isInstance).findFirst().orElseThrow());
    }

    /** Returns null unless a database that uses such codes has failed. */
    public String sqlState() {
        DatabaseError stated = stated();
        return stated != null && stated.code().startsWith("SQLSTATE") ? stated.error().getSQLState().intern() : null;
    }

    /** Returns the class of the handler's error, or null. */
    public String errorClass() {
        return getCause() == null ? null : getCause().getClass().getSimpleName();
    }

    /** Returns the error's innermost line in the handler's own packages, since a driver's says little, or null. */
    public String errorPlace() {
        List<StackTraceElement> frames = Stream.ofNullable(getCause()).flatMap(e -> Stream.of(e.getStackTrace()))
                .filter(frame -> frame.getLineNumber() > 0 && !isPlatform(frame))
                .dropWhile(Failure::isOurs).takeWhile(frame -> !isOurs(frame)).toList();
        if (frames.isEmpty()) {
            return null;
        }
        String root = ROOT_PACKAGE.matcher(frames.get(frames.size() - 1).getClassName()).replaceFirst("$1");
        return frames.stream().filter(frame -> frame.getClassName().startsWith(root)).findFirst()
                .map(frame -> (frame.getFileName() + ":" + frame.getLineNumber()).intern()).orElseThrow();
    }

    private static boolean isOurs(StackTraceElement frame) {
        return frame.getClassName().startsWith(OWN_PACKAGE);
    }

    private static boolean isPlatform(StackTraceElement frame) {
        return PLATFORM.matcher(frame.getClassName()).lookingAt();
    }

    /** Returns the database's error among the causes, or null. */
    private DatabaseError stated() {
        return DatabaseError.in(tree(getCause()));
    }

    /** Returns the text for a dead letter. What a database said is reduced to its code, wherever it was copied. */
    public String reason() {
        List<Throwable> tree = tree(getCause());
        var copies = new ArrayList<String>();
        for (Throwable cause : tree) {
            if (quotesDatabase(cause)) {
                copies.add(Objects.toString(cause.getMessage(), ""));
            }
            if (cause instanceof SQLException e) {
                copies.addAll(new DatabaseError(e).texts());
            }
        }
        copies.removeIf(String::isEmpty);
        copies.sort(Comparator.comparing(String::length).reversed());
        var text = new StringBuilder(getMessage());
        for (Throwable cause : tree) {
            String message = quotesDatabase(cause) ? null : cause.getMessage();
            if (message == null) {
                text.append(": ").append(cause.getClass().getSimpleName());
                continue;
            }
            for (String copy : copies) {
                message = message.replace(copy, "a database error");
            }
            message = copies.isEmpty() ? message : message.replaceFirst(QUOTED_ERROR, "a database error");
            if (text.indexOf(message) < 0) {
                text.append(": ").append(cause.getClass().getSimpleName()).append(": ").append(message);
            }
        }
        return text + statedSuffix();
    }

    /** Returns the text for the dead letter of an event with a decrypted field, which any message could quote. */
    public String located() {
        var text = new StringBuilder(getMessage());
        for (Throwable cause : tree(getCause())) {
            text.append(": ").append(cause.getClass().getSimpleName());
            Stream.of(cause.getStackTrace())
                    .filter(frame -> frame.getFileName() != null && !isPlatform(frame)).findFirst()
                    .ifPresent(frame -> text.append(" at ").append(frame.getFileName() + ":" + frame.getLineNumber()));
        }
        DatabaseError stated = stated();
        return stated == null ? text.toString() : text + " (" + stated.code() + ")";
    }

    /** Returns the text for the log, which leaves out the causes' messages. */
    public String redacted(boolean withFrames) {
        var text = new StringBuilder(getMessage());
        StackTraceElement[] frames = {};
        for (Throwable cause : tree(getCause())) {
            text.append(": ").append(cause.getClass().getName());
            frames = cause.getStackTrace();
        }
        text.append(statedSuffix());
        if (withFrames) {
            Stream.of(frames).forEach(frame -> text.append("\n\tat ").append(frame));
        }
        return text.toString();
    }

    private String statedSuffix() {
        DatabaseError stated = stated();
        return stated == null ? "" : " (" + stated + ")";
    }

    private static boolean quotesDatabase(Throwable error) {
        return error instanceof SQLException || (error.getClass().getName().matches(WRAPPERS)
                && tree(error).stream().anyMatch(SQLException.class::isInstance));
    }

    /** Returns an error, its causes and what they have suppressed, each once. */
    private static List<Throwable> tree(Throwable error) {
        var found = new ArrayList<>(Stream.ofNullable(error).toList());
        for (int i = 0; i < found.size() && i < MAX_CAUSES; i++) {
            Stream.concat(Stream.ofNullable(found.get(i).getCause()), Stream.of(found.get(i).getSuppressed()))
                    .filter(inner -> !found.contains(inner)).forEach(found::add);
        }
        return found;
    }
}
