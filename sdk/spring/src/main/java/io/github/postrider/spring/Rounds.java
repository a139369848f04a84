package io.github.postrider.spring;

import static java.util.stream.Collectors.toSet;

import io.github.postrider.spring.Position.Row;
import io.github.postrider.spring.PositionTable.Rise;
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
import javax.sql.DataSource;

/**
 * Saves positions in a thread of its own, because the polling thread must not wait for the database. Each statement
 * commits by itself, so that a member that freezes holds no lock.
 */
final class Rounds implements AutoCloseable {
    /** The group's rows after a round, and those that it found missing. */
    record Result(Map<Row, Long> rows, Set<Row> inserted) {}

    // The server ends a wait for a lock first, so that only a database that does not answer loses its connection.
    private static final int STATEMENT_SECONDS = 5;
    private static final int NETWORK_MILLIS = 15_000;

    private final DataSource dataSource;
    private final GroupSettings properties;
    private final ExecutorService thread =
            Executors.newSingleThreadExecutor(work -> Poller.daemon("postrider-positions", work));

    Rounds(DataSource dataSource, GroupSettings properties) {
        this.dataSource = dataSource;
        this.properties = properties;
    }

    /** Returns the streams of which the database has positions. */
    CompletableFuture<Set<String>> checkGrants() {
        return submit(sql -> {
            Grants.check(sql, !properties.continueOnLoss());
            return properties.continueOnLoss() ? Set.of() : new PositionTable(sql, properties.group()).read().keySet()
                    .stream().map(Row::stream).collect(toSet());
        });
    }

    /** Raises the rows of the running partitions, and prepares those of the starting ones. */
    CompletableFuture<Result> run(Map<Track, Rise> running, List<Track> starting) {
        return submit(sql -> {
            if (!starting.isEmpty()) { // A database that is read-only or half restored is still down.
                Grants.check(sql, true);
            }
            var table = new PositionTable(sql, properties.group());
            var rises = new HashMap<Row, Rise>();
            running.forEach((track, rise) -> {
                // An outage may have lost finished events while this waited for its connection.
                if (!track.isHeld()) {
                    rises.put(track.name(), rise);
                }
            });
            table.raise(rises);
            Map<Row, Long> rows = table.read();

            var missing = new HashMap<Row, Long>();
            var moved = new HashMap<Row, Rise>();
            long since = rows.getOrDefault(Position.SINCE, 0L);
            missing.put(Position.SINCE, System.currentTimeMillis());
            running.forEach((track, rise) -> {
                if (rises.containsKey(track.name())) {
                    missing.put(track.name(), Position.isMissed(since, track.assigned) ? 0 : rise.to());
                }
            });
            for (Track track : starting) {
                long row = rows.getOrDefault(track.name(), Position.NONE);
                long wanted = track.start(row, since).row();
                missing.put(track.name(), wanted);
                if (row != Position.NONE && wanted > row) {
                    moved.put(track.name(), new Rise(row, wanted));
                }
            }
            missing.keySet().removeAll(rows.keySet());
            table.insert(missing);
            table.raise(moved);
            return new Result(missing.isEmpty() && moved.isEmpty() ? rows : table.read(), missing.keySet());
        });
    }

    /** The result fails only with a Failure, or an Error. */
    private <T> CompletableFuture<T> submit(Sql.Work<T> work) {
        return CompletableFuture.supplyAsync(() -> {
            try (Connection connection = connect()) {
                return inAutoCommit(connection, work);
            } catch (SQLException | RuntimeException e) {
                throw e instanceof Failure failure ? failure : Failure.unusable(e);
            }
        }, thread);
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
    private <T> T inAutoCommit(Connection connection, Sql.Work<T> work) throws SQLException {
        int timeout = limitWaits(connection, NETWORK_MILLIS);
        boolean autoCommit = connection.getAutoCommit();
        try (Sql.Undo undo = () -> {
            connection.setAutoCommit(autoCommit);
            limitWaits(connection, timeout);
        }) {
            connection.setAutoCommit(true);
            return work.run(properties.schema().on(connection, Database.of(connection), STATEMENT_SECONDS));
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
