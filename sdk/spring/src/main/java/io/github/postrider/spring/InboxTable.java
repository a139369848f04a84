package io.github.postrider.spring;

import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.time.Instant;
import java.time.temporal.ChronoUnit;

/** The statements on the inbox's tables. An attempt knows its own row by processed_at. */
record InboxTable(Connection connection, Database database, String group) {
    private static final String INSERT = "INSERT INTO inbox_events (consumer_group, event_id) VALUES (?, ?)";
    // MySQL has no RETURNING, but its answer carries the argument of LAST_INSERT_ID. That saves a query for each event.
    private static final String MYSQL_INSERT = """
            INSERT INTO inbox_events (consumer_group, event_id, processed_at) VALUES (?, ?, TIMESTAMPADD(MICROSECOND,
                LAST_INSERT_ID(TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6))), '1970-01-01'))""";
    // An id below this is no time, but comes from an AUTO_INCREMENT column that someone has added.
    private static final long EARLIEST_MICROS = 1_000_000_000_000_000L;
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
        boolean mysql = database.isMySqlOrMariaDb();
        try (var insert = connection.prepareStatement(mysql ? MYSQL_INSERT : INSERT, Statement.RETURN_GENERATED_KEYS)) {
            insert.setString(1, group);
            insert.setString(2, id);
            insert.executeUpdate();
            var answer = insert.getGeneratedKeys();
            if (mysql && answer.next() && answer.getLong(1) > EARLIEST_MICROS) {
                return Instant.EPOCH.plus(answer.getLong(1), ChronoUnit.MICROS);
            }
        } catch (SQLException e) {
            if (e.getErrorCode() == (mysql ? MYSQL_DUPLICATE_KEY : H2_DUPLICATE_KEY)) {
                return null;
            }
            throw e;
        }
        return find(id);
    }

    /** Returns the row's processed_at, or null if there is no row. */
    Instant find(String id) throws SQLException {
        return time(latest(FIND), group, id);
    }

    /** Returns the time up to which rows may have been pruned, or null. */
    Instant horizon() throws SQLException {
        return time(latest("SELECT horizon FROM inbox_horizon WHERE consumer_group = ?"), group);
    }

    /** A plain read would use or start the handler's snapshot. This lock needs only the SELECT privilege. */
    private String latest(String select) {
        return database.isMySqlOrMariaDb() ? select + " LOCK IN SHARE MODE" : select;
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
