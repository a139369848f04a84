package io.github.postrider.spring;

import java.sql.Connection;
import java.sql.SQLException;
import java.time.Instant;

/** The statements on the inbox's tables. An attempt knows its own row by processed_at. */
record InboxTable(Connection connection, Database database, String group) {
    private static final String INSERT = "INSERT INTO inbox_events (consumer_group, event_id) VALUES (?, ?)";
    private static final String FIND =
            "SELECT processed_at FROM inbox_events WHERE consumer_group = ? AND event_id = ?";
    private static final int MYSQL_DUPLICATE_KEY = 1062;
    private static final int H2_DUPLICATE_KEY = 23505;

    /** Returns the new row's processed_at, or null for a duplicate. After a SELECT, two members could both go on. */
    Instant insert(String id) throws SQLException {
        if (database == Database.POSTGRES) {
            String sql = INSERT + " ON CONFLICT (consumer_group, event_id) DO NOTHING RETURNING processed_at";
            return time(sql, group, id);
        }
        try (var insert = connection.prepareStatement(INSERT)) {
            insert.setString(1, group);
            insert.setString(2, id);
            insert.executeUpdate();
        } catch (SQLException e) {
            if (e.getErrorCode() == (database == Database.H2 ? H2_DUPLICATE_KEY : MYSQL_DUPLICATE_KEY)) {
                return null;
            }
            throw e;
        }
        return find(id);
    }

    /** Returns the row's processed_at, or null if there is no row. */
    Instant find(String id) throws SQLException {
        // A plain read would use or start the handler's snapshot. This lock needs only the SELECT privilege.
        return time(database.isMySqlOrMariaDb() ? FIND + " LOCK IN SHARE MODE" : FIND, group, id);
    }

    /** Returns the time up to which rows may have been pruned, or null. */
    Instant horizon() throws SQLException {
        return time("SELECT horizon FROM inbox_horizon WHERE consumer_group = ?", group);
    }

    private Instant time(String sql, String... parameters) throws SQLException {
        try (var select = connection.prepareStatement(sql)) {
            for (int i = 0; i < parameters.length; i++) {
                select.setString(i + 1, parameters[i]);
            }
            return database.nextTime(select.executeQuery());
        }
    }
}
