package io.github.postrider.spring;

import java.sql.SQLException;
import java.time.Instant;
import java.time.OffsetDateTime;

/** The statements on the inbox's tables. Except on MySQL, an attempt knows its own row by processed_at. */
record InboxTable(Sql sql, String group) {
    /** The transaction's id is known only on PostgreSQL. */
    record Inserted(Instant processedAt, String transaction) {}

    private static final String INSERT = "INSERT INTO inbox_events (consumer_group, event_id) VALUES (?, ?)";
    // This is Sql.briefly in one statement. A duplicate leaves the setting to a transaction that runs no handler.
    private static final String POSTGRES_INSERT = """
            WITH own AS MATERIALIZED (SELECT current_setting('lock_timeout') AS setting)
            INSERT INTO inbox_events (consumer_group, event_id)
            SELECT ?, ? FROM own WHERE set_config('lock_timeout', '1s', true) IS NOT NULL
            ON CONFLICT (consumer_group, event_id) DO NOTHING
            RETURNING processed_at, CAST(pg_current_xact_id() AS text),
                set_config('lock_timeout', (SELECT setting FROM own), true)""";
    private static final int MYSQL_DUPLICATE_KEY = 1062;
    private static final int H2_DUPLICATE_KEY = 23505;

    /**
     * Returns the new row, or null for a duplicate. After a SELECT, two members could both go on.
     * The wait for another member's row is short. On MySQL that costs two statements, so it is only if one is likely.
     */
    Inserted insert(String id, boolean contested) throws SQLException {
        if (sql.database() == Database.POSTGRES) {
            try (var insert = sql.prepare(POSTGRES_INSERT, group, id); var rows = insert.executeQuery()) {
                return !rows.next() ? null
                        : new Inserted(rows.getObject(1, OffsetDateTime.class).toInstant(), rows.getString(2));
            }
        }
        boolean mysql = sql.database().isMySqlOrMariaDb();
        try {
            if (sql.database() == Database.MARIADB) {
                sql.update("SET STATEMENT innodb_lock_wait_timeout = 1 FOR " + INSERT, group, id);
            } else if (contested) {
                sql.briefly(it -> it.update(INSERT, group, id));
            } else {
                sql.update(INSERT, group, id);
            }
        } catch (SQLException e) {
            if (e.getErrorCode() == (mysql ? MYSQL_DUPLICATE_KEY : H2_DUPLICATE_KEY)) {
                return null;
            }
            throw e;
        }
        return new Inserted(mysql ? Instant.EPOCH : find(id), null);
    }

    /** This needs no table, for which a handler's SET LOCAL ROLE could have taken the privilege. */
    boolean isAborted(String transaction) throws SQLException {
        return sql.texts("SELECT pg_catalog.pg_xact_status(CAST(? AS xid8))", transaction).contains("aborted");
    }

    /** Returns the row's processed_at, or null if there is no row. */
    Instant find(String id) throws SQLException {
        return time("SELECT processed_at FROM inbox_events WHERE consumer_group = ? AND event_id = ?", group, id);
    }

    boolean has(String id) throws SQLException {
        return !sql.texts("SELECT event_id FROM inbox_events WHERE consumer_group = ? AND event_id = ?", group, id)
                .isEmpty();
    }

    /** Returns the time up to which rows may have been pruned, or null. */
    Instant horizon() throws SQLException {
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
