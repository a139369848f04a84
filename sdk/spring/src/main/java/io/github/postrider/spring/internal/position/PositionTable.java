package io.github.postrider.spring.internal.position;

import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.Sql;
import io.github.postrider.spring.internal.position.Position.Row;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** The statements on one group's positions in inbox_watermarks. */
public record PositionTable(Sql sql, String group) {
    /** Raises a row that has reached the first value. One that is below it has been restored from a backup. */
    public record Rise(long from, long to) {}

    private static final String TABLE = "inbox_watermarks";
    private static final String ROW = "stream = ? AND record_key = ?";
    // Members that lock rows in the same order cannot deadlock.
    private static final Comparator<Row> ORDER = Comparator.comparing(Row::stream).thenComparing(Row::key);

    public Map<Row, Long> read() throws SQLException {
        String query = "SELECT stream, record_key, version FROM inbox_watermarks "
                + "WHERE consumer_group = ? AND stream > '" + Position.STREAM_PREFIX + "' AND stream < 'position!'";
        try (var select = sql.prepare(query, group); var rows = select.executeQuery()) {
            var found = new HashMap<Row, Long>();
            while (rows.next()) {
                found.put(new Row(rows.getString(1), rows.getString(2)), rows.getLong(3));
            }
            return found;
        }
    }

    /** Returns NONE if there is no such row. */
    public long find(Row row) throws SQLException {
        return sql.texts("SELECT version FROM inbox_watermarks WHERE consumer_group = ? AND " + ROW,
                group, row.stream(), row.key()).stream().mapToLong(Long::parseLong).findFirst().orElse(Position.NONE);
    }

    /** Returns what changes when the table is created anew. */
    String identity() throws SQLException {
        if (sql.database() == Database.POSTGRES) {
            // A dump adds the key after the rows. Until then, the table looks as if a test had emptied it.
            return sql.texts("SELECT CAST(oid AS text) FROM pg_class WHERE oid = to_regclass(?) "
                    + "AND (relhasindex OR relkind <> 'r')", sql.prefix() + TABLE).stream().findFirst()
                    .orElseThrow(() -> Failure.outage(TABLE + " has no primary key, as while a dump is being loaded"));
        }
        String schema = sql.prefix().isEmpty() ? "" : " FROM " + sql.prefix().substring(0, sql.prefix().length() - 1);
        String created = null;
        try (var show = sql.prepare("SHOW TABLE STATUS" + schema + " LIKE '" + TABLE + "'");
                var rows = show.executeQuery()) {
            while (rows.next()) {
                created = rows.getString("Name").equals(TABLE) ? rows.getString("Create_time") : created;
            }
        }
        // It is in the session's zone, in which a pool's connections can differ.
        return String.valueOf(sql.texts("SELECT UNIX_TIMESTAMP(?)", created).get(0));
    }

    /** Returns what changes when the database is created anew. Only PostgreSQL has that. */
    String databaseIdentity() throws SQLException {
        return sql.database() != Database.POSTGRES ? ""
                : sql.texts("SELECT CAST(oid AS text) FROM pg_database WHERE datname = current_database()").get(0);
    }

    /** Adds the rows that are missing, and leaves the others alone. */
    public void insert(Map<Row, Long> offsets) throws SQLException {
        if (offsets.isEmpty()) {
            return;
        }
        var parameters = new ArrayList<Object>();
        offsets.keySet().stream().sorted(ORDER)
                .forEach(row -> Collections.addAll(parameters, group, row.stream(), row.key(), offsets.get(row)));
        sql.update("INSERT INTO inbox_watermarks (consumer_group, stream, record_key, version) VALUES "
                + repeat("(?, ?, ?, ?)", ", ", offsets.size()) + (sql.database().isMySqlOrMariaDb()
                        ? " ON DUPLICATE KEY UPDATE version = version" : " ON CONFLICT DO NOTHING"),
                parameters.toArray());
    }

    /** Never lowers a row, and inserts none. Only a read tells what it has done. */
    public void raise(Map<Row, Rise> rises) throws SQLException {
        List<Row> rows = rises.keySet().stream().sorted(ORDER).toList();
        if (rows.isEmpty()) {
            return;
        }
        var parameters = new ArrayList<Object>();
        rows.forEach(row -> Collections.addAll(parameters, row.stream(), row.key(), rises.get(row).to()));
        parameters.add(group);
        rows.forEach(row ->
                Collections.addAll(parameters, row.stream(), row.key(), rises.get(row).from(), rises.get(row).to()));
        // On MySQL, a scan would wait for the rows that other consumers' handlers hold as watermarks.
        sql.update("UPDATE inbox_watermarks " + (sql.database().isMySqlOrMariaDb()
                        ? "FORCE INDEX (PRIMARY) SET updated_at = UTC_TIMESTAMP(6)"
                        : "SET updated_at = clock_timestamp()")
                + ", version = CASE " + repeat("WHEN " + ROW + " THEN ?", " ", rows.size())
                + " ELSE version END WHERE consumer_group = ? AND ("
                + repeat("(" + ROW + " AND version >= ? AND version < ?)", " OR ", rows.size()) + ")",
                parameters.toArray());
    }

    private static String repeat(String part, String separator, int times) {
        return String.join(separator, Collections.nCopies(times, part));
    }
}
