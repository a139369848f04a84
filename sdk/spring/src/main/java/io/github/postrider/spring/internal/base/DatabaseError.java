package io.github.postrider.spring.internal.base;

import java.sql.SQLException;
import java.sql.SQLTransientConnectionException;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.springframework.beans.PropertyAccessorFactory;

/** Reads an error of any driver: its code, what it points to, and the part of it that is safe to show. */
public record DatabaseError(SQLException error) {
    /** An event is retried without limit only for DATABASE. Either side can cause a TIMEOUT. */
    enum Cause { DATABASE, TIMEOUT, DISCONNECT, EVENT }

    private static final String DATABASE = "SQLSTATE (4000[13]|40P01|55P03|53100|53300|57P03|58030|25006)"
            + "|MySQL (1020|1021|1040|1047|1053|1114|1203|1205|1213|1226|1792|1836|3101|3572)";
    private static final String TIMEOUT = "SQLSTATE (57014|25P0[34]|26000|42P05|08...|53...|58...|70100)"
            + "|MySQL (1037|1038|1041|1180|1317|1412|1615|1969|3024|3100)";
    private static final String DISCONNECT = "SQLSTATE 57...|MySQL (1927|4031)";
    // No connection can be made or it was lost, or the database is read-only or lacks a table.
    private static final String OUTAGE = "SQLSTATE (28...|3D000|53300|55000|57P0.|25006|25P03|42P01)"
            + "|MySQL (1040|1044|1045|1047|1049|1053|1146|1290|1792|1836|1927|4031)";
    // The routines tell errors with one code apart in any language of the server.
    private static final String GRANT_CHECKS = "aclcheck_error(_col)?|nextval_internal|currval_oid|lastval|do_setval";
    private static final Map<String, Pattern> CONSTRAINTS = Map.of(
            "MySQL 1062", Pattern.compile("for key '([^']+)'\\z"),
            "MySQL 1451", Pattern.compile(", CONSTRAINT `([^`]+)`"),
            "MySQL 1452", Pattern.compile(", CONSTRAINT `([^`]+)`"),
            "MySQL 3819", Pattern.compile("Check constraint '([^']+)'"),
            "MySQL 4025", Pattern.compile("CONSTRAINT `([^`]+)` failed"));

    /** Returns the first error that has a code, or null. A batch's error is passed over for its statement's. */
    static DatabaseError in(List<Throwable> errors) {
        // A pool that has no free connection repeats the last error of connecting, which was not this event's.
        if (errors.stream().anyMatch(e -> e instanceof SQLTransientConnectionException pool
                && pool.getErrorCode() <= 0 && pool.getCause() != null)) {
            return null;
        }
        return errors.stream().filter(e -> e instanceof SQLException sql && sql.getSQLState() != null
                        && !(e.getCause() instanceof SQLException))
                .map(e -> new DatabaseError((SQLException) e)).findFirst().orElse(null);
    }

    /** A pool that is only full has no code to repeat. */
    static boolean isOutage(SQLException error) {
        return Objects.toString(error.getSQLState(), "").startsWith("08")
                || isClosed(error) || new DatabaseError(error).code().matches(OUTAGE);
    }

    /** HikariCP has no SQLSTATE for a connection that it has closed after an earlier error. */
    static boolean isClosed(SQLException error) {
        return Stream.of(error.getStackTrace()).limit(1)
                .anyMatch(frame -> frame.getClassName().startsWith("com.zaxxer.hikari.pool.ProxyConnection$Closed"));
    }

    public String code() {
        boolean mysql = error.getErrorCode() > 0 && !error.getClass().getName().startsWith("org.h2.");
        return mysql ? "MySQL " + error.getErrorCode() : "SQLSTATE " + error.getSQLState();
    }

    public boolean lacksGrant() {
        // Row security has this code too.
        if (code().equals("SQLSTATE 42501") && !message().contains("must be owner of ")) {
            return field("routine").matches(GRANT_CHECKS) || message().contains("permission denied for ");
        }
        return code().matches("MySQL 114[23]");
    }

    Cause cause() {
        String code = code();
        if (lacksGrant() || code.matches(DATABASE)
                || (code.equals("MySQL 1290") && message().matches("(?is).*read.only.*"))) {
            return Cause.DATABASE;
        }
        // The drivers use class 08 for a connection that has broken without a word from the server.
        if (code.startsWith("SQLSTATE 08") && field("message").isEmpty()) {
            return Cause.DISCONNECT;
        }
        if (code.matches(TIMEOUT) || field("routine").equals("RevalidateCachedQuery")) {
            return Cause.TIMEOUT;
        }
        return code.matches(DISCONNECT) ? Cause.DISCONNECT : Cause.EVENT;
    }

    /** Returns the parts of the server's text that a handler may have copied by themselves. */
    List<String> texts() {
        return List.of(message(), field("detail"));
    }

    @Override
    public String toString() {
        if (lacksGrant()) { // Its message names only the table.
            return code() + ", " + message();
        }
        var named = CONSTRAINTS.containsKey(code()) ? CONSTRAINTS.get(code()).matcher(message()) : null;
        String constraint = named != null && named.find() ? named.group(1) : field("constraint");
        return constraint.isEmpty() ? code() : code() + ", constraint " + constraint;
    }

    private String message() {
        return field("message").isEmpty() ? Objects.toString(error.getMessage(), "") : field("message");
    }

    /** Reads a field of PostgreSQL's answer, whose driver is no dependency of the starter. */
    private String field(String name) {
        var bean = PropertyAccessorFactory.forBeanPropertyAccess(error);
        String path = "serverErrorMessage." + name;
        return bean.isReadableProperty(path) ? Objects.toString(bean.getPropertyValue(path), "") : "";
    }
}
