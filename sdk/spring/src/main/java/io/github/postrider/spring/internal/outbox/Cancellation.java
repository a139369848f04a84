package io.github.postrider.spring.internal.outbox;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.DatabaseError;
import io.github.postrider.spring.internal.base.Sql;
import io.github.postrider.spring.internal.schema.OutboxTable;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.sql.Types;
import java.time.Instant;
import java.time.LocalDateTime;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.util.Locale;
import java.util.Objects;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Supplier;
import java.util.zip.CRC32;
import org.springframework.dao.DataAccessException;
import org.springframework.jdbc.UncategorizedSQLException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.core.SqlParameterValue;
import org.springframework.util.Assert;

/** Deletes a scheduled event, if it is certain that no relay will publish it. These are the rules of the Go writer. */
public record Cancellation(JdbcTemplate jdbc, OutboxTable table, ZoneId zone) {
    private static final String UNTRIED = "status = 'NEW' AND retry_count = 0 AND last_error IS NULL";
    private static final String DISCARD =
            "; in log-only mode, cancel the event with: postrider events discard EVENT_ID";
    // A state table in another schema counts too, unless it stands beside another outbox of this name.
    private static final String HAS_STATE = """
            SELECT 1 FROM pg_class s JOIN pg_class t ON t.oid = to_regclass(?) WHERE s.relname = LOWER(?)
            AND NOT EXISTS (SELECT 1 FROM pg_class o
                WHERE o.relname = t.relname AND o.relnamespace = s.relnamespace AND o.oid <> t.oid)""";

    public boolean cancel(Connection connection, String id, String untried) {
        Assert.state(!table.type("next_retry_at").isEmpty(), () -> table.types().isEmpty() ? table.whyMissing(jdbc)
                : "the table " + table.name() + " has no next_retry_at that this user may use; add or grant it");
        Assert.state(untried != null || table.own(), () -> "in " + table.name() + ", a scheduled row cannot be told "
                + "from a failed one; also pass an SQL condition for rows that no relay has tried to send");
        if (id == null || id.indexOf('\0') >= 0
                || table.type("event_id").equals("uuid") && !id.matches("(\\p{XDigit}{4}-?){7}\\p{XDigit}{4}")) {
            return false;
        }
        String inTime = notDue();
        // CASE hides these columns from the planner, whose search of their indexes would lock ranges of other writers.
        String cancelable = " FROM %s WHERE event_id = ? AND CASE WHEN (%s) AND %s THEN 1 ELSE 0 END = 1"
                .formatted(table.name(), Objects.requireNonNullElse(untried, UNTRIED), inTime);
        if (table.database() == Database.POSTGRES) {
            return keptIfTrue(connection, () -> {
                ruleOutLogOnly();
                // WHERE is evaluated before any wait for the row's lock, and RETURNING after it.
                return jdbc.queryForList("DELETE" + cancelable + " RETURNING " + inTime, Boolean.class,
                        new SqlParameterValue(Types.OTHER, id)).contains(true);
            });
        }
        if (table.database() != Database.H2) {
            ruleOutLogOnly();
        }
        // Locking a missing id would block other writers, and locking a row in flight would block its relay. The lock
        // also precedes the DELETE, because a statement's clock stands still while it waits.
        String find = "SELECT 1" + cancelable + " LIMIT 1";
        return finds(find, id) && finds(find + " FOR UPDATE", id) && jdbc.update("DELETE" + cancelable, id) > 0;
    }

    /** The savepoint undoes a deletion that came too late, and keeps an error from aborting the transaction. */
    @SuppressWarnings("try")
    private boolean keptIfTrue(Connection connection, Supplier<Boolean> work) {
        try {
            Savepoint savepoint = connection.setSavepoint();
            var done = new AtomicBoolean();
            try (Sql.Undo end = () -> {
                if (!done.get()) {
                    connection.rollback(savepoint);
                }
                connection.releaseSavepoint(savepoint);
            }) {
                done.set(work.get());
                return done.get();
            }
        } catch (SQLException e) {
            throw new UncategorizedSQLException("the cancellation's savepoint", null, e);
        }
    }

    /** Relays look for a cancellation only if a row is due after its creation. The second covers both roundings. */
    private String notDue() {
        boolean postgres = table.database() == Database.POSTGRES;
        ZoneId in = table.own() ? ZoneOffset.UTC : zone;
        boolean inSession = in == null || table.type("next_retry_at").endsWith("with time zone");
        Instant now = Instant.now();
        // Around a change of the offset, the database's clock may be on its other side.
        int offset = inSession ? 0 : Math.max(in.getRules().getOffset(now.minusSeconds(60)).getTotalSeconds(),
                in.getRules().getOffset(now.plusSeconds(60)).getTotalSeconds());
        String clock;
        if (table.database() == Database.H2) { // Its own clock stands still during a transaction.
            clock = "CAST('" + now + "' AS TIMESTAMP WITH TIME ZONE)";
            clock = inSession ? clock : "CAST('" + LocalDateTime.ofInstant(now, ZoneOffset.UTC) + "' AS TIMESTAMP)";
        } else if (inSession) {
            clock = postgres ? "clock_timestamp()" : "NOW(6)";
        } else {
            clock = postgres ? "(clock_timestamp() AT TIME ZONE 'UTC')" : "UTC_TIMESTAMP(6)";
        }
        return "next_retry_at > " + clock + " + INTERVAL '" + (offset + 1) + "' SECOND";
    }

    /** In log-only mode, relays publish from the change log, where deleting a row recalls nothing. */
    private void ruleOutLogOnly() {
        boolean postgres = table.database() == Database.POSTGRES;
        String stem = postgres ? table.bareName().toLowerCase(Locale.ROOT) : table.bareName();
        if (stem.length() > 48) {
            var sum = new CRC32();
            sum.update(stem.getBytes(UTF_8));
            stem = "%s_%08x".formatted(stem.substring(0, 39), sum.getValue());
        }
        String state = stem + "_parked_state";
        if (postgres && !finds(HAS_STATE, table.name(), state)) {
            return;
        }
        try {
            // MySQL's catalog hides the tables that a user has no privilege on, so only this shows that there is none.
            Assert.state(!finds("SELECT 1 FROM " + table.prefix() + state + " WHERE seq > 0 LIMIT 1"),
                    "the outbox is relayed from the change log (relay.after_send: leave)" + DISCARD);
        } catch (DataAccessException e) {
            String code = e.getCause() instanceof SQLException cause ? new DatabaseError(cause).code() : "";
            if (code.matches("MySQL 114[23]|SQLSTATE 42...")) {
                throw new IllegalStateException("log-only mode cannot be ruled out; grant this user SELECT on " + state
                        + ", or on MySQL on its database" + DISCARD, e);
            } else if (!code.equals("MySQL 1146")) {
                throw e;
            }
        }
    }

    private boolean finds(String query, Object... parameters) {
        return !jdbc.queryForList(query, Integer.class, parameters).isEmpty();
    }
}
