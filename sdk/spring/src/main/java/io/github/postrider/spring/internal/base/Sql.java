package io.github.postrider.spring.internal.base;

import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.WeakHashMap;

/**
 * Runs the consumer's own statements on a transaction's connection, without the service's JdbcTemplate settings.
 *
 * @param prefix the schema, which it puts before the names of the inbox's tables
 */
public record Sql(Connection connection, Database database, int timeoutSeconds, String prefix) {
    public interface Work<T> {
        T run(Sql sql) throws SQLException;
    }

    /** Runs work in a transaction of its own, and throws a Failure for which no event is at fault. */
    public interface Apart {
        <T> T run(Work<T> work);
    }

    /** Restores a setting. Its own failure does not hide that of the work. */
    public interface Undo extends AutoCloseable {
        @Override
        void close() throws SQLException;
    }

    // Unlike 1 = 0, this passes MariaDB's sql_safe_updates.
    public static final String EMPTY_WRITE = "DELETE FROM inbox_parked WHERE consumer_group = '' AND event_id IS NULL";
    // Each MySQL session is asked once. A user variable would tie the connection to one server of a proxy.
    private static final Map<Connection, Long> LOCK_WAITS = Collections.synchronizedMap(new WeakHashMap<>());

    public Sql(Connection connection, Database database) {
        this(connection, database, 0, "");
    }

    /** Begins a transaction with a write that locks nothing, so that a proxy sends its reads to the primary. */
    public Sql onPrimary() throws SQLException {
        if (database != Database.H2) {
            update(EMPTY_WRITE);
        }
        return this;
    }

    /**
     * Lets the server end the work's waits for a row after about a second, so that a frozen member holds no worker and
     * no session. The session has its own limit again afterwards.
     */
    @SuppressWarnings("try")
    public <T> T briefly(Work<T> work) throws SQLException {
        if (database.isMySqlOrMariaDb()) {
            long own = lockWait();
            update("SET innodb_lock_wait_timeout = 1");
            try (Undo undo = () -> update("SET innodb_lock_wait_timeout = " + own)) {
                return work.run(this);
            }
        }
        if (database == Database.H2) {
            return work.run(this);
        }
        String own = texts("SELECT current_setting('lock_timeout')").get(0);
        texts("SELECT set_config('lock_timeout', '1s', true)");
        T result = work.run(this); // After a failure, the rollback restores the setting.
        texts("SELECT set_config('lock_timeout', ?, true)", own);
        return result;
    }

    private long lockWait() throws SQLException {
        Connection physical = Connections.physical(connection);
        Long seconds = LOCK_WAITS.get(physical);
        if (seconds == null) {
            String name = "innodb_lock_wait_timeout";
            seconds = Long.valueOf(show("SESSION VARIABLES", name).get(name));
            LOCK_WAITS.put(physical, seconds);
        }
        return seconds;
    }

    /** Returns those of these variables that a MySQL or MariaDB server has. */
    public Map<String, String> show(String which, String... names) throws SQLException {
        String query = "SHOW " + which + " WHERE Variable_name IN ('" + String.join("', '", names) + "')";
        try (var prepared = prepare(query); var rows = prepared.executeQuery()) {
            var values = new HashMap<String, String>();
            while (rows.next()) {
                values.put(rows.getString(1), rows.getString(2));
            }
            return values;
        }
    }

    public static String repeat(String part, int times) {
        return String.join(", ", Collections.nCopies(times, part));
    }

    public int update(String statement, Object... parameters) throws SQLException {
        try (var prepared = prepare(statement, parameters)) {
            return prepared.executeUpdate();
        }
    }

    /** Returns the first column of each row. */
    public List<String> texts(String query, Object... parameters) throws SQLException {
        try (var prepared = prepare(query, parameters); var rows = prepared.executeQuery()) {
            var texts = new ArrayList<String>();
            while (rows.next()) {
                texts.add(rows.getString(1));
            }
            return texts;
        }
    }

    public PreparedStatement prepare(String statement, Object... parameters) throws SQLException {
        var prepared = connection.prepareStatement(
                prefix.isEmpty() ? statement : statement.replace(" inbox_", " " + prefix + "inbox_"));
        if (timeoutSeconds > 0) {
            prepared.setQueryTimeout(timeoutSeconds);
        }
        for (int i = 0; i < parameters.length; i++) {
            prepared.setObject(i + 1, parameters[i]);
        }
        return prepared;
    }
}
