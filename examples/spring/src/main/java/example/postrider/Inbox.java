package example.postrider;

import example.postrider.Failure.Kind;
import java.sql.SQLException;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDateTime;
import java.time.OffsetDateTime;
import java.time.ZoneOffset;
import java.util.Set;
import javax.sql.DataSource;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionStatus;

/** Applies each event once, by committing its id and its effect in one transaction. */
final class Inbox {
    interface Effect {
        void apply() throws Exception;
    }

    private static final int MYSQL_DUPLICATE_KEY = 1062;
    private static final Duration TOO_RECENT_TO_BE_PRUNED = Duration.ofMinutes(30);
    private static final Duration CLOCK_SKEW = Duration.ofMinutes(5);

    private final String group;
    private final DataSource dataSource;
    private final PlatformTransactionManager transactions;
    private volatile boolean hasReadHorizon;

    Inbox(String group, DataSource dataSource, PlatformTransactionManager transactions) {
        this.group = group;
        this.dataSource = dataSource;
        this.transactions = transactions;
    }

    /** Returns false for a duplicate. TransactionTemplate is not used because it can log the handler's exception. */
    boolean once(String id, Instant origin, Effect effect) {
        TransactionStatus status = begin();
        boolean isNew;
        try {
            isNew = claim(id, origin);
            if (isNew) {
                effect.apply();
                status.flush();
                requireRow(id);
            }
        } catch (Exception | Error e) {
            throw rollBack(status, e);
        }
        transactions.commit(status);
        return isNew;
    }

    /** Records the id, whatever the event's age, so that a redelivered original is skipped. */
    void discard(String id) {
        once(id, Instant.now(), () -> {});
    }

    private TransactionStatus begin() {
        try {
            return transactions.getTransaction(TransactionDefinition.withDefaults());
        } catch (RuntimeException e) {
            throw new Failure(Kind.UNAVAILABLE, "cannot begin a transaction", e);
        }
    }

    private Failure rollBack(TransactionStatus status, Throwable cause) {
        try {
            transactions.rollback(status);
        } catch (RuntimeException e) {
            // HikariCP also closes a connection after "feature not supported", which no wait would cure.
            if (!Failure.hasSqlError(cause, "0A000", Set.of())) {
                return new Failure(Kind.UNAVAILABLE, "the database connection was lost", cause);
            }
        }
        return Failure.of(cause);
    }

    private boolean claim(String id, Instant origin) {
        try {
            var tx = CurrentTransaction.on(dataSource);
            if (!insert(tx, id)) {
                return false;
            }
            // The first event reads the horizon whatever its age, so that a missing grant shows early.
            boolean check = !hasReadHorizon || origin.isBefore(Instant.now().minus(TOO_RECENT_TO_BE_PRUNED));
            // Reading the horizon after the insert also catches a prune that has just deleted the row.
            if (check && horizon(tx).isAfter(origin.minus(CLOCK_SKEW))) {
                throw new Failure(Kind.PERMANENT,
                        "the event is older than the inbox's horizon and may have been applied; check, and discard it");
            }
            return true;
        } catch (IllegalTransactionStateException e) {
            throw new Failure(Kind.UNAVAILABLE, "the transaction manager is not the DataSource's; make that @Primary");
        } catch (SQLException e) {
            throw new Failure(Kind.UNAVAILABLE, "cannot use the inbox (postrider schema apply creates it)", e);
        }
    }

    /** A SELECT would not do, because two consumers could both find nothing. */
    private boolean insert(CurrentTransaction tx, String id) throws SQLException {
        String sql = "INSERT INTO inbox_events (consumer_group, event_id) VALUES (?, ?)"
                + (tx.postgres() ? " ON CONFLICT (consumer_group, event_id) DO NOTHING" : "");
        try (var insert = tx.connection().prepareStatement(sql)) {
            insert.setString(1, group);
            insert.setString(2, id);
            return insert.executeUpdate() == 1;
        } catch (SQLException e) {
            if (e.getErrorCode() == MYSQL_DUPLICATE_KEY) {
                return false;
            }
            throw e;
        }
    }

    private Instant horizon(CurrentTransaction tx) throws SQLException {
        String sql = "SELECT horizon FROM inbox_horizon WHERE consumer_group = ?";
        try (var select = tx.connection().prepareStatement(sql)) {
            select.setString(1, group);
            var row = select.executeQuery();
            hasReadHorizon = true;
            if (!row.next()) {
                return Instant.MIN;
            }
            return tx.postgres()
                    ? row.getObject(1, OffsetDateTime.class).toInstant()
                    : row.getObject(1, LocalDateTime.class).toInstant(ZoneOffset.UTC);
        }
    }

    /** COMMIT reports success even if the handler has rolled back, or caught an error that ended the transaction. */
    private void requireRow(String id) {
        String aborted = "the handler rolled back or caught a database error; let such errors propagate";
        String sql = "SELECT 1 FROM inbox_events WHERE consumer_group = ? AND event_id = ?";
        try (var select = CurrentTransaction.on(dataSource).connection().prepareStatement(sql)) {
            select.setString(1, group);
            select.setString(2, id);
            if (!select.executeQuery().next()) {
                throw new Failure(Kind.RETRIABLE, aborted);
            }
        } catch (SQLException e) {
            throw "25P02".equals(e.getSQLState())
                    ? new Failure(Kind.RETRIABLE, aborted, e)
                    : new Failure(Kind.UNAVAILABLE, "cannot read the inbox", e);
        }
    }
}
