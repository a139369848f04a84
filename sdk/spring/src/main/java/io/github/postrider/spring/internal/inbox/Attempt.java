package io.github.postrider.spring.internal.inbox;

import io.github.postrider.spring.internal.backlog.AssignmentState;
import io.github.postrider.spring.internal.backlog.Delivery;
import io.github.postrider.spring.internal.backlog.Delivery.InboxRow;
import io.github.postrider.spring.internal.base.DatabaseError;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.Failure.Kind;
import io.github.postrider.spring.internal.base.Loggers;
import io.github.postrider.spring.internal.base.Names;
import io.github.postrider.spring.internal.base.Sql;
import io.github.postrider.spring.internal.base.transaction.DatabaseTransaction;
import io.github.postrider.spring.internal.inbox.ParkedTable.Standing;
import io.github.postrider.spring.internal.outbox.FollowUps;
import io.github.postrider.spring.internal.position.PositionTable;
import java.sql.SQLException;
import java.util.List;
import java.util.function.Supplier;
import org.slf4j.Logger;
import org.springframework.transaction.TransactionStatus;

/** One try at applying an event once, by committing its id and its handler's changes in one transaction. */
public record Attempt(Inbox inbox, Delivery delivery) {
    public enum Outcome {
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
    private static final Logger log = Loggers.named("Inbox");
    private static final String STOPPED = "the consumer has stopped";

    /** Runs in a transaction of its own. It throws only a Failure. */
    public Outcome apply() {
        if (inbox.isIgnored(delivery) && !delivery.repair) {
            return Outcome.IGNORED;
        }
        try {
            return run(() -> {
                Standing standing = inbox.parked.lookUp(delivery);
                findBareId();
                if (!inbox.isIgnored(delivery) && inbox.originals.mayWait(delivery, standing.parked())) {
                    inbox.originals.requirePassed(delivery);
                    standing = inbox.parked.lookUp(delivery); // What the position has passed meanwhile may be parked.
                }
                // Only its replay may apply a parked event.
                return standing.parked() && !delivery.replayed ? Outcome.PARKED : applyAlone(standing);
            });
        } catch (Failure failure) {
            throw hasSurvived() ? partlyApplied(failure.getCause()) : failure;
        }
    }

    /** A row's time is its place in its key's order. So it waits for whatever an attempt would wait for. */
    public void park() {
        run(() -> {
            if (delivery.replayed && inbox.originals.mayWait(delivery, inbox.parked.lookUp(delivery).parked())) {
                inbox.originals.requirePassed(delivery);
            }
            inbox.parked.park(delivery, sql -> {
                inbox.server.require(sql);
                requireUnheld();
                return null;
            });
            return null;
        });
    }

    /** Runs the work for the event, or for a batch that begins with it. It throws only a Failure. */
    <T> T run(Supplier<T> work) {
        delivery.handled = false;
        try {
            if (inbox.closed) { // It may have waited for its share of the pool.
                throw new Failure(Kind.UNAVAILABLE, STOPPED);
            }
            requireUnheld();
            inbox.prepare();
            return work.get();
        } catch (RuntimeException | Error e) {
            // A handler may have restored its interrupt, which would fail the pool's next connection.
            Thread.interrupted();
            Failure failure = inbox.closed ? new Failure(Kind.UNAVAILABLE, STOPPED, e) : Failure.of(e);
            if (!delivery.handled && failure.isOutage()) {
                inbox.onOutage.accept(failure);
            }
            throw failure;
        }
    }

    /** A CloudEvent that was stored without its source is a duplicate too. The read must not start the snapshot. */
    private void findBareId() {
        if (delivery.bareId != null && inbox.apart(sql -> inbox.table(sql).hasAny(List.of(delivery.bareId)))) {
            delivery.id = delivery.bareId;
        }
    }

    private Outcome applyAlone(Standing standing) {
        return inTransaction(List.of(delivery), transaction -> {
            Outcome outcome = claim(transaction, standing);
            if (outcome == Outcome.APPLIED) {
                handle(transaction);
            }
            return outcome;
        });
    }

    /** Its own delivery comes first. TransactionTemplate is not used, because it can log the handler's exception. */
    Outcome inTransaction(List<Delivery> deliveries, Handling handling) {
        TransactionStatus status = begin();
        DatabaseTransaction transaction;
        Outcome outcome;
        try {
            transaction = inbox.current();
            requireUnheld();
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
            throw inbox.rollBack(status, e);
        }
        try {
            inbox.transactions.commit(status);
        } catch (RuntimeException | Error e) {
            if (!transaction.isCommitted()) {
                throw e;
            }
            log.error(CALLBACK_FAILED, delivery, e.getClass().getName());
        }
        return outcome;
    }

    /** Doubts are settled in another transaction, because on MySQL a read would start the handler's snapshot. */
    private TransactionStatus begin() {
        AssignmentState assignment = delivery.assignment;
        int timeout = inbox.handlers.timeout(delivery.type);
        TransactionStatus status = inbox.begin(timeout);
        if (assignment == null || !assignment.isInDoubt()) {
            return status;
        }
        inbox.finish(status, sql -> assignment.verify(new PositionTable(sql, inbox.properties.group())));
        return inbox.begin(timeout);
    }

    private void requireUnheld() {
        inbox.server.requireRunning();
        if (delivery.assignment != null) {
            delivery.assignment.requireUnheld();
        }
    }

    public void handle(DatabaseTransaction transaction) throws Exception {
        requireUnheld(); // A round may just have accepted the other server that the insert has found.
        if (delivery.isSuspect(1) && !delivery.named) {
            delivery.named = true;
            delivery.withFields(log.atWarn(), inbox.properties.group(), null).log("running the handler of {} at {}, "
                    + "whose previous owner did not hand the partition over; if the process dies again, this event "
                    + "may be the cause; see docs/consume/failures.md#skipping-an-event",
                    delivery, delivery.position());
        }
        delivery.handled = true;
        transaction.followUps = delivery.renamed ? null : new FollowUps(inbox.properties.group(), delivery.id)::next;
        inbox.handlers.handle(delivery);
        if (delivery.assignment != null) {
            delivery.assignment.handled().incrementAndGet();
        }
    }

    /** Inserts the inbox row, and returns APPLIED if the handler is to run. */
    public Outcome claim(DatabaseTransaction transaction, Standing standing) {
        try {
            Sql sql = inbox.sql(transaction);
            if (delivery.repair || standing.parked()) {
                sql.briefly(it -> inbox.parked.unpark(it, delivery));
            }
            if (inbox.isIgnored(delivery)) {
                return Outcome.IGNORED;
            }
            if (delivery.isDiscard()) {
                return discard(sql);
            }
            if (delivery.id == null) {
                throw delivery.unidentified != null ? delivery.unidentified : new Failure(Kind.NO_ID, "the record has "
                        + "no usable id; set event_id to at most 255 characters, or declare an EventDecoder");
            }
            InboxRow row = inbox.table(sql).insert(List.of(delivery.id), delivery.isContested());
            if (row == null && isUnfinished(sql)) {
                throw partlyApplied(null);
            }
            if (row == null) {
                return Outcome.DUPLICATE;
            }
            admit(sql, standing);
            delivery.inboxRow = row;
            if (sql.database().isMySqlOrMariaDb()) {
                inbox.parked.mark(sql, List.of(delivery));
            }
            return Outcome.APPLIED;
        } catch (SQLException e) {
            throw new DatabaseError(e).code().matches("SQLSTATE 55P03|MySQL 1205")
                    ? new Failure(Kind.UNAVAILABLE, "another member's open transaction holds its inbox row", e)
                    : Failure.unusable(e);
        }
    }

    /** A discard's row makes a redelivery of the original a duplicate. */
    private Outcome discard(Sql sql) throws SQLException {
        if (delivery.id != null && !delivery.isRelease()) {
            inbox.table(sql).insert(List.of(delivery.id), true);
            if (sql.database().isMySqlOrMariaDb()) {
                inbox.parked.unmark(sql, List.of(delivery));
            }
        }
        return Outcome.DISCARDED;
    }

    /** Refuses an event that the inbox takes for new, but that must not run. */
    private void admit(Sql sql, Standing standing) throws SQLException {
        // An event that was new when it was parked, and still is parked, cannot have been applied and pruned since.
        boolean knownNew = standing.parked() && delivery.header("postrider_origin_unapplied") != null;
        // Reading the horizon after the insert also catches a prune that has just deleted the row.
        delivery.unapplied = knownNew || !inbox.isBeforeHorizon(inbox.table(sql), delivery.originTime());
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
        if (inbox.isForeign(delivery)) {
            throw new Failure(Kind.PERMANENT, "the event is from the topic " + Names.printable(delivery.originTopic)
                    + ", which this member does not read; give consumers with different topics different groups");
        }
    }

    /**
     * COMMIT reports success even if the handler has caught an error that ended the transaction. On MySQL, another
     * member may have inserted the row since, so it is not enough that one exists.
     */
    public void prove(DatabaseTransaction transaction, List<Delivery> deliveries) {
        if (inbox.closed) {
            throw new Failure(Kind.UNAVAILABLE, STOPPED);
        }
        inbox.server.requireRunning();
        transaction.flushChanges();
        try {
            Sql sql = inbox.sql(transaction);
            boolean intact = switch (sql.database()) {
                case POSTGRES -> {
                    var postgres = new PostgresTransaction(sql);
                    if (deliveries.size() > 1) {
                        postgres.allowCommit();
                    }
                    yield postgres.isIntact(delivery.inboxRow);
                }
                case MYSQL, MARIADB -> inbox.parked.unmark(sql, deliveries);
                case H2 -> isUnfinished(sql);
            };
            if (!intact) {
                throw new Failure(Kind.RETRIABLE, ABORTED);
            }
        } catch (SQLException e) {
            // The handler may have outlasted the session, so a lost connection counts as it would in the handler.
            throw "25P02".equals(e.getSQLState()) ? new Failure(Kind.RETRIABLE, ABORTED, e) : Failure.of(e);
        }
        // A COMMIT without an answer may succeed, and the next attempt must then take the row for a duplicate.
        deliveries.forEach(it -> it.inboxRow = null);
    }

    /**
     * Spring marks the transaction when someone has caught the exception of a transactional method. If that happens in
     * a callback before the commit, the JDBC manager commits all the same.
     */
    public static void requireUnmarked(DatabaseTransaction transaction) {
        if (transaction.isRollbackOnly()) {
            throw new Failure(Kind.RETRIABLE, ABORTED);
        }
    }

    /** Looks for the row after a rollback. If the database does not answer, the next attempt looks again. */
    private boolean hasSurvived() {
        if (delivery.inboxRow == null || inbox.closed) {
            return false;
        }
        try {
            boolean survived = inbox.apart(this::isUnfinished);
            delivery.inboxRow = survived ? delivery.inboxRow : null;
            return survived;
        } catch (Failure e) {
            return false;
        }
    }

    /** Reports whether the inbox has a row that an unfinished attempt inserted. */
    private boolean isUnfinished(Sql sql) throws SQLException {
        InboxRow row = delivery.inboxRow;
        return sql.database().isMySqlOrMariaDb() ? inbox.parked.isUnfinished(sql, delivery)
                : row != null && row.processedAt().equals(inbox.table(sql).find(delivery.id));
    }

    private static Failure partlyApplied(Throwable cause) {
        return new Failure(Kind.PERMANENT, "the event is partly applied, because its handler committed, as TRUNCATE "
                + "and other DDL do on MySQL, and then failed; repair its data, and delete its row in inbox_events "
                + "before you replay it", cause);
    }
}
