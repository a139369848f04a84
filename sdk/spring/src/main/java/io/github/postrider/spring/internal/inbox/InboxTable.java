package io.github.postrider.spring.internal.inbox;

import io.github.postrider.spring.internal.backlog.Delivery.InboxRow;
import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.Sql;
import io.github.postrider.spring.internal.position.Server;
import io.github.postrider.spring.internal.position.ServerWatch;
import java.sql.SQLException;
import java.time.Instant;
import java.time.OffsetDateTime;
import java.util.List;
import java.util.stream.Stream;

/** The statements on the inbox's tables. Except on MySQL, an attempt knows its own row by processed_at. */
public record InboxTable(Sql sql, String group, ServerWatch server) {
    private static final String INTO = "INSERT INTO inbox_events (consumer_group, event_id)";
    // This is Sql.briefly in one statement: the server evaluates the last list in order, and each subquery when it
    // first needs it. Druid's wall allows set_config nowhere else.
    private static final String POSTGRES = "WITH own AS (SELECT current_setting('lock_timeout') AS setting), added AS ("
            + INTO + " %s ON CONFLICT (consumer_group, event_id) DO NOTHING RETURNING processed_at) "
            + "SELECT (SELECT setting FROM own), set_config('lock_timeout', '1s', true), (SELECT %s) AS processed_at, "
            + "set_config('lock_timeout', (SELECT setting FROM own), true), "
            + "CAST(pg_current_xact_id() AS text) AS xact, pg_postmaster_start_time() AS started, "
            + PostgresTransaction.SET_FLAG;
    private static final String POSTGRES_ONE = POSTGRES.formatted("VALUES (?, ?)", "processed_at FROM added");
    private static final String POSTGRES_MANY = POSTGRES.formatted("SELECT ?, id FROM unnest(CAST(? AS text[])) AS id",
            "max(processed_at) FROM added HAVING count(*) = ?");
    private static final int MYSQL_DUPLICATE_KEY = 1062;
    private static final int H2_DUPLICATE_KEY = 23505;

    /**
     * Returns one of the new rows, or null if any is a duplicate. After a SELECT, two members could both go on.
     * The wait for another member's row is short. On MySQL that costs two statements, so it is only if one is likely.
     */
    InboxRow insert(List<String> ids, boolean contested) throws SQLException {
        if (sql.database() == Database.POSTGRES) {
            String flag = new PostgresTransaction(sql).flag();
            try (var insert = ids.size() == 1 ? sql.prepare(POSTGRES_ONE, group, ids.get(0))
                    : sql.prepare(POSTGRES_MANY, group, sql.connection().createArrayOf("text", ids.toArray()),
                            ids.size());
                    var rows = insert.executeQuery()) {
                rows.next();
                server.require(Server.postgres(rows.getObject("started", OffsetDateTime.class)));
                OffsetDateTime time = rows.getObject("processed_at", OffsetDateTime.class);
                return time == null ? null : new InboxRow(time.toInstant(), rows.getString("xact"), flag);
            }
        }
        boolean mysql = sql.database().isMySqlOrMariaDb();
        if (mysql) {
            server.require(sql);
        }
        String insert = INTO + " VALUES " + Sql.repeat("(?, ?)", ids.size());
        Object[] values = ids.stream().flatMap(id -> Stream.of(group, id)).toArray();
        try {
            if (sql.database() == Database.MARIADB) {
                sql.update("SET STATEMENT innodb_lock_wait_timeout = 1 FOR " + insert, values);
            } else if (contested) {
                sql.briefly(it -> it.update(insert, values));
            } else {
                sql.update(insert, values);
            }
        } catch (SQLException e) {
            if (e.getErrorCode() == (mysql ? MYSQL_DUPLICATE_KEY : H2_DUPLICATE_KEY)) {
                return null;
            }
            throw e;
        }
        return new InboxRow(mysql ? Instant.EPOCH : find(ids.get(0)), null, null);
    }

    /** Returns the row's processed_at, or null if there is no row. */
    Instant find(String id) throws SQLException {
        return time("SELECT processed_at FROM inbox_events WHERE consumer_group = ? AND event_id = ?", group, id);
    }

    boolean hasAny(List<String> ids) throws SQLException {
        // The subquery hides the name from the planner, which would scan a group that its statistics lack.
        String name = ids.size() > 1 && sql.database() == Database.POSTGRES ? "(SELECT CAST(? AS text))" : "?";
        String query = "SELECT event_id FROM inbox_events WHERE consumer_group = %s AND event_id IN (%s)";
        return !sql.texts(query.formatted(name, Sql.repeat("?", ids.size())),
                Stream.concat(Stream.of(group), ids.stream()).toArray()).isEmpty();
    }

    /** Returns the time up to which rows may have been pruned, or null. */
    public Instant horizon() throws SQLException {
        if (!sql.database().isMySqlOrMariaDb()) {
            return time("SELECT horizon FROM inbox_horizon WHERE consumer_group = ?", group);
        }
        // A plain read would use or start the handler's snapshot. This lock needs only the SELECT privilege.
        // A driver can pass a DATETIME through the JVM's zone, where that hour may not exist. It leaves text alone.
        return sql.texts("SELECT CAST(horizon AS CHAR) FROM inbox_horizon WHERE consumer_group = ? LOCK IN SHARE MODE",
                group).stream().map(text -> Instant.parse(text.replace(' ', 'T') + "Z")).findFirst().orElse(null);
    }

    private Instant time(String query, Object... parameters) throws SQLException {
        try (var select = sql.prepare(query, parameters); var rows = select.executeQuery()) {
            return rows.next() ? rows.getObject(1, OffsetDateTime.class).toInstant() : null;
        }
    }
}
