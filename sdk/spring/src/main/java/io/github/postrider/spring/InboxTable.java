package io.github.postrider.spring;

import java.sql.SQLException;
import java.time.Instant;

/** The statements on the inbox's tables. Except on MySQL, an attempt knows its own row by processed_at. */
record InboxTable(Sql sql, String group) {
    private static final String INSERT = "INSERT INTO inbox_events (consumer_group, event_id) VALUES (?, ?)";
    private static final int MYSQL_DUPLICATE_KEY = 1062;
    private static final int H2_DUPLICATE_KEY = 23505;

    /** Returns the new row's processed_at, or null for a duplicate. After a SELECT, two members could both go on. */
    Instant insert(String id) throws SQLException {
        if (sql.database() == Database.POSTGRES) {
            String insert = INSERT + " ON CONFLICT (consumer_group, event_id) DO NOTHING RETURNING processed_at";
            return time(insert, group, id);
        }
        boolean mysql = sql.database().isMySqlOrMariaDb();
        try {
            sql.update(INSERT, group, id);
        } catch (SQLException e) {
            if (e.getErrorCode() == (mysql ? MYSQL_DUPLICATE_KEY : H2_DUPLICATE_KEY)) {
                return null;
            }
            throw e;
        }
        return mysql ? Instant.EPOCH : find(id);
    }

    /** Returns the row's processed_at, or null if there is no row. */
    Instant find(String id) throws SQLException {
        return time("SELECT processed_at FROM inbox_events WHERE consumer_group = ? AND event_id = ?", group, id);
    }

    /** Returns the time up to which rows may have been pruned, or null. */
    Instant horizon() throws SQLException {
        // A plain read would use or start the handler's snapshot. This lock needs only the SELECT privilege.
        String lock = sql.database().isMySqlOrMariaDb() ? " LOCK IN SHARE MODE" : "";
        return time("SELECT horizon FROM inbox_horizon WHERE consumer_group = ?" + lock, group);
    }

    private Instant time(String query, Object... parameters) throws SQLException {
        try (var select = sql.prepare(query, parameters)) {
            return sql.database().nextTime(select.executeQuery());
        }
    }
}
