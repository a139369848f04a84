package io.github.postrider.spring.internal.kafka;

import io.github.postrider.spring.internal.base.Connections;
import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.GroupSettings;
import io.github.postrider.spring.internal.base.Sql;
import io.github.postrider.spring.internal.base.tracing.Tracing;
import io.github.postrider.spring.internal.inbox.Grants;
import io.github.postrider.spring.internal.position.Position;
import io.github.postrider.spring.internal.position.Position.Row;
import io.github.postrider.spring.internal.position.PositionTable;
import io.github.postrider.spring.internal.position.PositionTable.Rise;
import io.github.postrider.spring.internal.position.ServerWatch;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.SQLFeatureNotSupportedException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.function.Consumer;
import javax.sql.DataSource;

/** Saves positions in a thread of its own, because the polling thread must not wait for the database. */
public final class Checkpoint implements AutoCloseable {
    /** The group's rows after a round, and those that it found missing. */
    record Result(Map<Row, Long> rows, Set<Row> inserted) {}

    // The server ends a wait for a lock first, so that only a database that does not answer loses its connection.
    private static final int STATEMENT_SECONDS = 5;
    private static final int NETWORK_MILLIS = 15_000;

    final ServerWatch server;
    private final DataSource dataSource;
    private final GroupSettings properties;
    private final Tracing tracing;
    private final ExecutorService thread =
            Executors.newSingleThreadExecutor(work -> Poller.daemon("postrider-positions", work));

    public Checkpoint(DataSource dataSource, GroupSettings properties, Tracing tracing, ServerWatch server) {
        this.server = server;
        this.dataSource = dataSource;
        this.properties = properties;
        this.tracing = tracing;
    }

    /** Returns the names of the group's positions. */
    CompletableFuture<Set<Row>> checkGrants() {
        return submit(sql -> {
            Grants.check(sql, !properties.options().continueOnLoss());
            return properties.options().continueOnLoss() ? Set.of()
                    : new PositionTable(sql, properties.group()).read().keySet();
        });
    }

    /** Raises the rows of the running partitions, and prepares those of the starting ones. */
    CompletableFuture<Result> run(Map<Assignment, Rise> running, List<Assignment> starting, boolean keyWaits,
            Consumer<String> goBack) {
        return submit(sql -> {
            if (starting.isEmpty()) {
                sql.onPrimary();
            } else { // A database that is half restored is still down.
                Grants.check(sql, true);
            }
            var table = new PositionTable(sql, properties.group());
            Map<Row, Long> rows = server.check(table, keyWaits, goBack);
            var rises = new HashMap<Row, Rise>();
            running.forEach((assignment, rise) -> {
                // An outage may have lost finished events while this waited for its connection.
                if (!assignment.isHeld()) {
                    rises.put(assignment.name(), rise);
                }
            });
            rises.values().removeIf(rise -> rise.to() <= rise.from());

            var missing = new HashMap<Row, Long>();
            long since = rows.getOrDefault(Position.SINCE, 0L);
            missing.put(Position.SINCE, System.currentTimeMillis());
            running.forEach((assignment, rise) -> {
                if (!assignment.isHeld()) {
                    missing.put(assignment.name(), Position.isMissed(since, assignment.assigned) ? 0 : rise.to());
                }
            });
            for (Assignment assignment : starting) {
                assignment.warnOfLosses(rows);
                long row = rows.getOrDefault(assignment.name(), Position.NONE);
                long wanted = assignment.start(row, since).row();
                missing.put(assignment.name(), wanted);
                if (row != Position.NONE && wanted > row) {
                    rises.put(assignment.name(), new Rise(row, wanted));
                }
            }
            missing.keySet().removeAll(rows.keySet());
            if (missing.isEmpty() && rises.isEmpty()) {
                return new Result(rows, Set.of());
            }
            write(table, missing, rises);
            return new Result(table.read(), missing.keySet());
        }).thenApply(result -> {
            server.saved(result.rows());
            return result;
        });
    }

    /** A frozen member must hold no row. MySQL cannot end its transaction, so there each write commits by itself. */
    private static void write(PositionTable table, Map<Row, Long> missing, Map<Row, Rise> rises) throws SQLException {
        Sql sql = table.sql();
        boolean singly = sql.database().isMySqlOrMariaDb();
        if (singly) {
            sql.connection().commit();
            sql.connection().setAutoCommit(true);
        }
        table.raise(rises);
        table.insert(missing);
        if (singly) {
            sql.connection().setAutoCommit(false);
            sql.onPrimary();
        }
    }

    /** The result fails only with a Failure, or an Error. */
    private <T> CompletableFuture<T> submit(Sql.Work<T> work) {
        return CompletableFuture.supplyAsync(() -> tracing.unsampled(() -> {
            try (Connection connection = connect()) {
                return inTransaction(connection, work);
            } catch (SQLException | RuntimeException e) {
                throw Failure.unusable(e);
            }
        }), thread);
    }

    private Connection connect() {
        try {
            return dataSource.getConnection();
        } catch (SQLException e) { // A driver's message can quote the URL with its password.
            throw new Failure(Failure.Kind.UNREACHABLE, "cannot connect to the database", e);
        }
    }

    /** Not every pool resets a connection that comes back. */
    @SuppressWarnings("try")
    private <T> T inTransaction(Connection connection, Sql.Work<T> work) throws SQLException {
        int timeout = limitWaits(connection, NETWORK_MILLIS);
        boolean autoCommit = connection.getAutoCommit();
        try (Sql.Undo undo = () -> {
            connection.setAutoCommit(autoCommit);
            limitWaits(connection, timeout);
        }) {
            try {
                connection.setAutoCommit(false);
                T result = work.run(begin(connection));
                connection.commit();
                return result;
            } catch (SQLException | RuntimeException | Error e) {
                if (Failure.unusable(e).isOutage()) {
                    Connections.discard(connection);
                }
                try (Sql.Undo end = () -> rollBack(connection)) {
                    throw e;
                }
            }
        }
    }

    private Sql begin(Connection connection) throws SQLException {
        Database database = Database.of(connection);
        if (database == Database.POSTGRES) {
            var sql = new Sql(connection, database);
            // At a pool's stricter level, the rounds of two members would fail each other.
            sql.update("SET TRANSACTION ISOLATION LEVEL READ COMMITTED");
            sql.update("SET LOCAL idle_in_transaction_session_timeout = '5s'");
        }
        return properties.schema().on(connection, database, STATEMENT_SECONDS);
    }

    private static void rollBack(Connection connection) throws SQLException {
        if (!connection.getAutoCommit()) {
            connection.rollback();
        }
    }

    /** Returns the limit that the connection had. */
    private static int limitWaits(Connection connection, int millis) throws SQLException {
        try {
            int before = connection.getNetworkTimeout();
            connection.setNetworkTimeout(Runnable::run, millis);
            return before;
        } catch (SQLFeatureNotSupportedException e) {
            return 0;
        }
    }

    @Override
    public void close() {
        thread.shutdownNow();
    }
}
