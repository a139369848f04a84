package io.github.postrider.spring.internal.position;

import io.github.postrider.spring.internal.base.Connections;
import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.Failure.Kind;
import io.github.postrider.spring.internal.base.Sql;
import io.github.postrider.spring.internal.position.Position.Row;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.Collections;
import java.util.Map;
import java.util.WeakHashMap;
import java.util.function.Consumer;

/** Notices that a group's database is no longer the one of the last round, which a pool or a proxy can hide. */
public final class ServerWatch {
    /** The group's positions, compared with those of the last round. */
    enum Rows { CURRENT, OLDER, NONE }

    enum Verdict {
        GO_ON, GO_BACK, STOP;

        static Verdict of(boolean sameServer, boolean sameDatabase, boolean sameTable, Rows rows, boolean keyWaits) {
            if (rows == Rows.NONE) { // In the same database, that is what tests do.
                return sameServer && sameDatabase ? GO_ON : STOP;
            }
            if (sameServer && !sameTable) { // A waiting key hides that a dump is older.
                return rows == Rows.OLDER || keyWaits ? STOP : GO_BACK;
            }
            return sameServer && rows == Rows.CURRENT ? GO_ON : GO_BACK;
        }
    }

    public static final String REPLACED = "the inbox's tables were replaced, as when a dump is loaded; "
            + "restart this consumer when the restore is complete";
    private static final String MOVED = "another database server answers, or it has restarted";

    // These are MySQL's connections, each with the server that it was found to lead to.
    private final Map<Connection, Server> asked = Collections.synchronizedMap(new WeakHashMap<>());
    private volatile Server known;
    private volatile boolean stopped;
    // Only the rounds use these, one after another.
    private String node;
    private String table;
    private String database;
    private Map<Row, Long> rows = Map.of();

    public boolean isStopped() {
        return stopped;
    }

    public void requireRunning() {
        if (stopped) {
            throw new Failure(Kind.UNREACHABLE, REPLACED);
        }
    }

    /** Begins a round, and returns the group's rows. It calls goBack with the reason, before attempts can go on. */
    public Map<Row, Long> check(PositionTable positions, boolean keyWaits, Consumer<String> goBack)
            throws SQLException {
        requireRunning();
        Map<Row, Long> found = positions.read(); // Its lock keeps the table from being replaced meanwhile.
        String foundTable = positions.identity();
        String foundDatabase = positions.databaseIdentity();
        Server server = Server.of(positions.sql());
        boolean sameServer = known != null && known.isSame(server);
        if (known != null) {
            // Each node of a cluster has created the table at a time of its own.
            boolean sameTable = foundTable.equals(table) || !server.node().equals(node);
            Verdict verdict =
                    Verdict.of(sameServer, foundDatabase.equals(database), sameTable, compare(found), keyWaits);
            stopped = verdict == Verdict.STOP;
            requireRunning();
            if (verdict == Verdict.GO_BACK) {
                goBack.accept(!sameServer ? MOVED : sameTable ? Position.RESTORED : "inbox_watermarks was rebuilt");
            }
        }
        known = sameServer ? known : server;
        node = server.node();
        table = foundTable;
        database = foundDatabase;
        rows = found;
        return found;
    }

    /** Takes the rows that a round has left. */
    public void saved(Map<Row, Long> written) {
        rows = written;
    }

    private Rows compare(Map<Row, Long> found) {
        // Another member may already have begun to fill a table that was empty.
        boolean begunAnew = found.getOrDefault(Position.SINCE, 0L) > rows.getOrDefault(Position.SINCE, Long.MAX_VALUE);
        if (hasPositions(rows) && (!hasPositions(found) || begunAnew)) {
            return Rows.NONE;
        }
        return rows.entrySet().stream().anyMatch(row -> !row.getKey().equals(Position.SINCE)
                && found.getOrDefault(row.getKey(), Position.NONE) < row.getValue()) ? Rows.OLDER : Rows.CURRENT;
    }

    private static boolean hasPositions(Map<Row, Long> rows) {
        return rows.keySet().stream().anyMatch(row -> !row.equals(Position.SINCE));
    }

    /** Keeps an event from overtaking those that a failover has lost, until the next round has noticed it. */
    public void require(Server server) {
        Server expected = known;
        if (expected != null && !expected.isSame(server)) {
            throw Failure.outage(MOVED);
        }
    }

    /** Asks a MySQL connection only once. That does not start its snapshot. */
    public void require(Sql sql) throws SQLException {
        Server expected = known;
        Connection physical = expected == null ? null : Connections.physical(sql.connection());
        if (expected != null && (sql.database() == Database.POSTGRES || asked.get(physical) != expected)) {
            require(Server.of(sql.onPrimary()));
            asked.put(physical, expected);
        }
    }
}
