package io.github.postrider.spring;

import io.github.postrider.spring.Failure.Kind;
import io.github.postrider.spring.Parked.Standing;
import java.sql.SQLException;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.function.Consumer;
import java.util.function.Supplier;
import javax.sql.DataSource;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.dao.DataAccessException;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionException;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.support.DefaultTransactionDefinition;

/** Applies each event once, by committing its id and its handler's changes in one transaction. */
final class Inbox {
    enum Outcome {
        APPLIED("applied"), IGNORED("ignoring"), DISCARDED("discarded"), DUPLICATE("skipping duplicate"),
        PARKED("skipping parked");

        final String text;

        Outcome(String text) {
            this.text = text;
        }
    }

    /** Inserts inbox rows and runs their handlers. */
    interface Handling {
        Outcome run(DatabaseTransaction transaction) throws Exception;
    }

    static final String CALLBACK_FAILED = "{} is applied, but a callback after its commit failed with {}";
    static final String ABORTED = "the handler rolled back or caught a database error; let such errors propagate";
    private static final Logger log = LoggerFactory.getLogger(Inbox.class);
    private static final Duration TOO_RECENT_TO_BE_PRUNED = Duration.ofMinutes(30);
    private static final Duration CLOCK_SKEW = Duration.ofMinutes(5);
    private static final String STOPPED = "the consumer has stopped";

    final Parked parked;
    final Originals originals;
    final ServerWatch server = new ServerWatch();
    /** It is told when the database did not answer before a handler began. */
    volatile Consumer<Failure> onOutage = failure -> {};
    private final GroupSettings properties;
    private final DataSource dataSource;
    private final PlatformTransactionManager transactions;
    private final Handlers handlers;
    private final List<Outbox> outboxes;
    private volatile boolean prepared;
    private volatile boolean closed;

    Inbox(GroupSettings properties, DataSource dataSource, PlatformTransactionManager transactions,
            Handlers handlers, List<Outbox> outboxes) {
        this.properties = properties;
        this.dataSource = dataSource;
        this.transactions = transactions;
        this.handlers = handlers;
        this.outboxes = outboxes;
        parked = new Parked(properties.group(), properties.onFailure(), this::apart);
        originals = new Originals(properties, this);
    }

    /** Makes one attempt in a transaction of its own. It throws only a Failure. */
    Outcome apply(Delivery delivery) {
        if (isIgnored(delivery) && !delivery.replayed) {
            return Outcome.IGNORED;
        }
        try {
            return attempt(delivery, () -> {
                Standing standing = parked.lookUp(delivery);
                findBareId(delivery);
                if (!isIgnored(delivery) && originals.mayWait(delivery, standing.parked())) {
                    originals.requirePassed(delivery);
                    standing = parked.lookUp(delivery); // What the position has passed meanwhile may be parked.
                }
                // Only its replay may apply a parked event.
                return standing.parked() && !delivery.replayed ? Outcome.PARKED : applyAlone(delivery, standing);
            });
        } catch (Failure failure) {
            throw hasSurvived(delivery) ? partlyApplied(failure.getCause()) : failure;
        }
    }

    /** A row's time is its place in its key's order. So it waits for whatever an attempt would wait for. */
    void park(Delivery delivery) {
        attempt(delivery, () -> {
            if (delivery.replayed && originals.mayWait(delivery, parked.lookUp(delivery).parked())) {
                originals.requirePassed(delivery);
            }
            parked.park(delivery, sql -> {
                server.require(sql);
                requireUnheld(delivery);
                return null;
            });
            return null;
        });
    }

    /** Runs the work for an event, or for a batch that begins with it. It throws only a Failure. */
    <T> T attempt(Delivery first, Supplier<T> work) {
        first.handled = false;
        try {
            if (closed) { // It may have waited for its share of the pool.
                throw new Failure(Kind.UNAVAILABLE, STOPPED);
            }
            requireUnheld(first);
            prepare();
            return work.get();
        } catch (RuntimeException | Error e) {
            // A handler may have restored its interrupt, which would fail the pool's next connection.
            Thread.interrupted();
            Failure failure = closed ? new Failure(Kind.UNAVAILABLE, STOPPED, e) : Failure.of(e);
            if (!first.handled && failure.isOutage()) {
                onOutage.accept(failure);
            }
            throw failure;
        }
    }

    /** Runs the consumer's own work, whose failure never makes a dead letter, in a transaction of its own. */
    <T> T apart(Sql.Work<T> work) {
        return finish(begin(TransactionDefinition.TIMEOUT_DEFAULT), work);
    }

    private <T> T finish(TransactionStatus status, Sql.Work<T> work) {
        try {
            T result = work.run(sql(current()).onPrimary());
            transactions.commit(status);
            return result;
        } catch (SQLException | RuntimeException e) {
            Failure failure = Failure.unusable(e);
            if (!status.isCompleted()) {
                rollBack(status, failure);
            }
            throw failure;
        }
    }

    void identify(Delivery delivery) {
        handlers.identify(delivery);
    }

    boolean isIgnored(Delivery delivery) {
        String type = delivery.type;
        return !delivery.isDiscard() && type != null && handlers.ignores(type, properties.ignoredTypes());
    }

    /** A CloudEvent that was stored without its source is a duplicate too. The read must not start the snapshot. */
    private void findBareId(Delivery delivery) {
        if (delivery.bareId != null && apart(sql -> table(sql).hasAny(List.of(delivery.bareId)))) {
            delivery.id = delivery.bareId;
        }
    }

    /** Does what the start cannot while the database is down. */
    private void prepare() {
        if (!prepared) {
            prepared = apart(sql -> {
                try {
                    handlers.requireIsolation(sql.connection());
                    // MySQL's catalog would start the snapshot of the first handler that writes an event.
                    if (sql.database() == Database.MYSQL) {
                        outboxes.forEach(outbox -> outbox.describe(dataSource, sql.database()));
                    }
                } catch (IllegalStateException e) {
                    throw new Failure(Kind.UNAVAILABLE, e.getMessage());
                } catch (DataAccessException e) {
                    throw new Failure(Kind.UNAVAILABLE, "cannot read the outbox's columns", e);
                }
                return true;
            });
        }
    }

    private Outcome applyAlone(Delivery delivery, Standing standing) {
        return inTransaction(List.of(delivery), transaction -> {
            Outcome outcome = claim(transaction, delivery, standing);
            if (outcome == Outcome.APPLIED) {
                handle(transaction, delivery);
            }
            return outcome;
        });
    }

    /** TransactionTemplate is not used, because it can log the handler's exception. */
    Outcome inTransaction(List<Delivery> deliveries, Handling handling) {
        Delivery delivery = deliveries.get(0);
        TransactionStatus status = beginAttempt(delivery.track, handlers.timeout(delivery.type));
        DatabaseTransaction transaction;
        Outcome outcome;
        try {
            transaction = current();
            requireUnheld(delivery);
            outcome = handling.run(transaction);
            if (outcome == Outcome.APPLIED) {
                requireUnmarked(transaction);
                // Within the commit, Spring could log a failed flush's message, or replace it with the rollback's.
                transaction.flushChanges();
                transaction.checkBeforeCommit(() -> {
                    requireUnmarked(transaction);
                    prove(transaction, deliveries);
                });
            }
        } catch (Exception | Error e) {
            throw rollBack(status, e);
        }
        try {
            transactions.commit(status);
        } catch (RuntimeException | Error e) {
            if (!transaction.isCommitted()) {
                throw e;
            }
            log.error(CALLBACK_FAILED, delivery, e.getClass().getName());
        }
        return outcome;
    }

    /** Doubts are settled in another transaction, because on MySQL a read would start the handler's snapshot. */
    private TransactionStatus beginAttempt(Track track, int timeout) {
        TransactionStatus status = begin(timeout);
        if (track == null || !track.isInDoubt()) {
            return status;
        }
        finish(status, sql -> track.verify(new PositionTable(sql, properties.group())));
        return begin(timeout);
    }

    private void requireUnheld(Delivery delivery) {
        server.requireRunning();
        if (delivery.track != null) {
            delivery.track.requireUnheld();
        }
    }

    void handle(DatabaseTransaction transaction, Delivery delivery) throws Exception {
        requireUnheld(delivery); // A round may just have accepted the other server that the insert has found.
        if (delivery.isSuspect(1) && !delivery.named) {
            delivery.named = true;
            delivery.withFields(log.atWarn(), properties.group(), null).log("running the handler of {} at {}, whose "
                    + "previous owner did not hand the partition over; if the process dies again, this event may be "
                    + "the cause; see docs/consume/failures.md#skipping-an-event", delivery, delivery.position());
        }
        delivery.handled = true;
        transaction.followUps = delivery.renamed ? null : new FollowUps(properties.group(), delivery.id);
        handlers.handle(delivery);
        if (delivery.track != null) {
            delivery.track.handled.incrementAndGet();
        }
    }

    /** Keeps the handlers that are still running from committing, because the beans that they use are closing. */
    void close() {
        closed = true;
    }

    /** Inserts the inbox row, and returns APPLIED if the handler is to run. */
    Outcome claim(DatabaseTransaction transaction, Delivery delivery, Standing standing) {
        try {
            Sql sql = sql(transaction);
            if (delivery.replayed) {
                sql.briefly(it -> parked.unpark(it, delivery));
            }
            if (isIgnored(delivery)) {
                return Outcome.IGNORED;
            }
            if (delivery.isDiscard()) {
                return discard(sql, delivery);
            }
            if (delivery.id == null) {
                throw delivery.unidentified != null ? delivery.unidentified : new Failure(Kind.NO_ID, "the record has "
                        + "no usable id; set event_id to at most 255 characters, or declare an EventDecoder");
            }
            InboxTable.Inserted row = table(sql).insert(List.of(delivery.id), delivery.isContested());
            if (row == null && isUnfinished(sql, delivery)) {
                throw partlyApplied(null);
            }
            if (row == null) {
                return Outcome.DUPLICATE;
            }
            admit(sql, delivery, standing);
            delivery.inboxRow = row;
            if (sql.database().isMySqlOrMariaDb()) {
                parked.mark(sql, List.of(delivery));
            }
            return Outcome.APPLIED;
        } catch (SQLException e) {
            throw new DatabaseError(e).code().matches("SQLSTATE 55P03|MySQL 1205")
                    ? new Failure(Kind.UNAVAILABLE, "another member's open transaction holds its inbox row", e)
                    : Failure.unusable(e);
        }
    }

    /** A discard's row makes a redelivery of the original a duplicate. */
    private Outcome discard(Sql sql, Delivery delivery) throws SQLException {
        if (delivery.id != null && !delivery.isRelease()) {
            table(sql).insert(List.of(delivery.id), true);
            if (sql.database().isMySqlOrMariaDb()) {
                parked.unmark(sql, List.of(delivery));
            }
        }
        return Outcome.DISCARDED;
    }

    /** Refuses an event that the inbox takes for new, but that must not run. */
    private void admit(Sql sql, Delivery delivery, Standing standing) throws SQLException {
        // An event that was new when it was parked, and still is parked, cannot have been applied and pruned since.
        boolean knownNew = standing.parked() && delivery.header("postrider_origin_unapplied") != null;
        // Reading the horizon after the insert also catches a prune that has just deleted the row.
        delivery.unapplied = knownNew || !isBeforeHorizon(table(sql), delivery.originTime());
        // A letter's replay lacks the first of these headers.
        delivery.superseded = !delivery.unapplied && !standing.parked()
                && (delivery.hasHeader("postrider_replay_origin_time")
                        || delivery.replayed && delivery.hasHeader("postrider_origin_skipped"));
        if (!delivery.unapplied) {
            throw new Failure(Kind.PERMANENT,
                    "the event is older than the inbox's horizon and may have been applied; check, and discard it");
        }
        if (standing.behind()) {
            throw new Failure(Kind.BEHIND, "an earlier event of its key is parked");
        }
        if (!delivery.originTopic.equals(delivery.record.topic())
                && !properties.topics().contains(delivery.originTopic)) {
            throw new Failure(Kind.PERMANENT, "the event is from the topic " + Delivery.printable(delivery.originTopic)
                    + ", which this member does not read; give consumers with different topics different groups");
        }
    }

    /**
     * COMMIT reports success even if the handler has caught an error that ended the transaction. On MySQL, another
     * member may have inserted the row since, so it is not enough that one exists.
     */
    void prove(DatabaseTransaction transaction, List<Delivery> deliveries) {
        if (closed) {
            throw new Failure(Kind.UNAVAILABLE, STOPPED);
        }
        server.requireRunning();
        transaction.flushChanges();
        try {
            Sql sql = sql(transaction);
            boolean intact = switch (sql.database()) {
                case POSTGRES -> {
                    var postgres = new PostgresTransaction(sql);
                    if (deliveries.size() > 1) {
                        postgres.allowCommit();
                    }
                    yield postgres.isIntact(deliveries.get(0).inboxRow);
                }
                case MYSQL, MARIADB -> parked.unmark(sql, deliveries);
                case H2 -> isUnfinished(sql, deliveries.get(0));
            };
            if (!intact) {
                throw new Failure(Kind.RETRIABLE, ABORTED);
            }
        } catch (SQLException e) {
            // The handler may have outlasted the session, so a lost connection counts as it would in the handler.
            throw "25P02".equals(e.getSQLState()) ? new Failure(Kind.RETRIABLE, ABORTED, e) : Failure.of(e);
        }
        // A COMMIT without an answer may succeed, and the next attempt must then take the row for a duplicate.
        deliveries.forEach(delivery -> delivery.inboxRow = null);
    }

    /**
     * Spring marks the transaction when someone has caught the exception of a transactional method. If that happens in
     * a callback before the commit, the JDBC manager commits all the same.
     */
    static void requireUnmarked(DatabaseTransaction transaction) {
        if (transaction.isRollbackOnly()) {
            throw new Failure(Kind.RETRIABLE, ABORTED);
        }
    }

    /** Looks for the row after a rollback. If the database does not answer, the next attempt looks again. */
    private boolean hasSurvived(Delivery delivery) {
        if (delivery.inboxRow == null || closed) {
            return false;
        }
        try {
            boolean survived = apart(sql -> isUnfinished(sql, delivery));
            delivery.inboxRow = survived ? delivery.inboxRow : null;
            return survived;
        } catch (Failure e) {
            return false;
        }
    }

    /** Reports whether the inbox has a row that an unfinished attempt inserted. */
    private boolean isUnfinished(Sql sql, Delivery delivery) throws SQLException {
        return sql.database().isMySqlOrMariaDb() ? parked.isUnfinished(sql, delivery)
                : delivery.inboxRow != null && delivery.inboxRow.processedAt().equals(table(sql).find(delivery.id));
    }

    private static Failure partlyApplied(Throwable cause) {
        return new Failure(Kind.PERMANENT, "the event is partly applied, because its handler committed, as TRUNCATE "
                + "and other DDL do on MySQL, and then failed; repair its data, and delete its row in inbox_events "
                + "before you replay it", cause);
    }

    boolean isBeforeHorizon(InboxTable table, Instant origin) throws SQLException {
        if (origin.isAfter(Instant.now().minus(TOO_RECENT_TO_BE_PRUNED))) {
            return false;
        }
        Instant horizon = table.horizon();
        return horizon != null && horizon.isAfter(origin.minus(CLOCK_SKEW));
    }

    InboxTable table(Sql sql) {
        return new InboxTable(sql, properties.group(), server);
    }

    Sql sql(DatabaseTransaction transaction) throws SQLException {
        return properties.schema().on(transaction.connection(), transaction.database(), 0);
    }

    private TransactionStatus begin(int timeout) {
        var definition = new DefaultTransactionDefinition();
        definition.setTimeout(timeout);
        try {
            return transactions.getTransaction(definition);
        } catch (RuntimeException e) {
            throw new Failure(Kind.UNREACHABLE, "cannot begin a transaction", e);
        }
    }

    /** No event is at fault if this fails, so none becomes a dead letter. */
    private DatabaseTransaction current() {
        try {
            return DatabaseTransaction.require(dataSource);
        } catch (TransactionException | IllegalStateException e) {
            throw new Failure(Kind.UNAVAILABLE, "cannot use the inbox: " + e.getMessage());
        } catch (RuntimeException e) {
            throw new Failure(Kind.UNREACHABLE, "cannot begin a transaction", e);
        }
    }

    private Failure rollBack(TransactionStatus status, Throwable cause) {
        Failure failure = Failure.of(cause);
        if (failure.kind == Kind.UNAVAILABLE && failure.isOutage()) {
            DatabaseTransaction.find(dataSource).ifPresent(it -> Connections.discard(it.connection()));
        }
        try {
            transactions.rollback(status);
        } catch (RuntimeException e) {
            if (failure.kind == Kind.RETRIABLE || failure.kind == Kind.TIMEOUT) {
                return Failure.disconnected(failure.getCause());
            }
        }
        return failure;
    }
}
