package io.github.postrider.spring.internal.inbox;

import io.github.postrider.spring.internal.backlog.Delivery;
import io.github.postrider.spring.internal.backlog.Delivery.InboxRow;
import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.Failure.Kind;
import io.github.postrider.spring.internal.base.GroupSettings;
import io.github.postrider.spring.internal.base.Sql;
import io.github.postrider.spring.internal.base.tracing.Tracing;
import io.github.postrider.spring.internal.base.transaction.DatabaseTransaction;
import io.github.postrider.spring.internal.inbox.Attempt.Outcome;
import java.sql.SQLException;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import java.util.function.Predicate;

/** Applies several events of a partition in one transaction. Whatever is unusual is left to an attempt of its own. */
public record Batches(GroupSettings properties, Inbox inbox, Handlers handlers, Tracing tracing,
        Set<String> aloneTypes) {
    // A batch that has run for this long starts no further handler, because a rebalance or a shutdown would wait.
    private static final Duration TIME_LIMIT = Duration.ofSeconds(2);
    private static final String DUPLICATE = "one of its events may be a duplicate";

    public Batches(GroupSettings properties, Inbox inbox, Handlers handlers, Tracing tracing) {
        this(properties, inbox, handlers, tracing, ConcurrentHashMap.newKeySet());
    }

    /** Returns the outcomes of the first records, which are finished. It calls reach before each handler. */
    List<Outcome> apply(List<Delivery> batch, Consumer<Delivery> reach) {
        return new Attempt(inbox, batch.get(0)).run( () -> {
            var outcomes = new ArrayList<Outcome>();
            var handled = new ArrayList<Delivery>();
            batch.forEach(inbox::identify);
            Predicate<Delivery> mayBeParked = inbox.parked.mayHaveAmong(batch);
            for (Delivery delivery : batch) {
                if (inbox.isIgnored(delivery)) {
                    outcomes.add(Outcome.IGNORED);
                } else if (!isUsual(delivery) || mayBeParked.test(delivery)) {
                    delivery.alone = true;
                    break;
                } else if (handled.isEmpty() || hasSameTimeout(delivery, handled.get(0))) {
                    outcomes.add(Outcome.APPLIED);
                    handled.add(delivery);
                } else {
                    break;
                }
            }
            // A CloudEvent that was stored without its source is a duplicate too.
            List<String> bare = handled.stream().map(it -> it.bareId).filter(Objects::nonNull).toList();
            if (!bare.isEmpty() && inbox.apart(sql -> inbox.table(sql).hasAny(bare))) {
                throw new Failure(Kind.RETRIABLE, DUPLICATE);
            }
            if (!handled.isEmpty()) {
                new Attempt(inbox, handled.get(0))
                        .inTransaction(handled, transaction -> handle(transaction, handled, batch.get(0), reach));
            }
            return outcomes;
        });
    }

    /** Any event of the last owner's last batch may have killed it, which only single attempts can show. */
    private boolean isUsual(Delivery delivery) {
        return delivery.id != null && handlers.types().contains(delivery.type) && !aloneTypes.contains(delivery.type)
                && !delivery.isSuspect(properties.options().batch()) && !inbox.isForeign(delivery);
    }

    private boolean hasSameTimeout(Delivery one, Delivery other) {
        return handlers.timeout(one.type) == handlers.timeout(other.type);
    }

    private Outcome handle(DatabaseTransaction transaction, List<Delivery> batch, Delivery first,
            Consumer<Delivery> reach) throws SQLException {
        long began = System.nanoTime();
        Sql sql = inbox.sql(transaction);
        InboxRow row = claim(sql, batch);
        var callbacks = new BatchCallbacks(transaction);
        first.handled = true;
        for (Delivery delivery : batch) {
            if (System.nanoTime() - began > TIME_LIMIT.toNanos()) {
                throw new Failure(Kind.RETRIABLE, "it has taken more than " + TIME_LIMIT.toSeconds() + " s");
            }
            reach.accept(delivery);
            delivery.traced(tracing, properties.group(), () -> {
                try {
                    new Attempt(inbox, delivery).handle(transaction);
                    requireSharing(delivery, callbacks.whyAlone());
                    callbacks.endEvent(delivery);
                    return null;
                } catch (Exception e) {
                    throw Failure.of(e);
                }
            });
            Thread.interrupted(); // It was meant for this handler.
            ThreadContexts.clear();
            if (sql.database() == Database.POSTGRES && new PostgresTransaction(sql).hasEnded(row)) {
                throw new Failure(Kind.RETRIABLE, Attempt.ABORTED);
            }
        }
        return Outcome.APPLIED;
    }

    private void requireSharing(Delivery delivery, String whyAlone) {
        if (whyAlone != null) {
            aloneTypes.add(delivery.type);
            throw new Failure(Kind.RETRIABLE,
                    "the handler of " + delivery.type + " " + whyAlone + ", so its events run alone from now on");
        }
    }

    /** If a handler committed the rows, the events that follow it would count as applied. */
    private InboxRow claim(Sql sql, List<Delivery> batch) {
        try {
            InboxTable table = inbox.table(sql);
            InboxRow row = table.insert(batch.stream().map(it -> it.id).toList(), true);
            Instant oldest = batch.stream().map(Delivery::originTime).min(Comparator.naturalOrder()).orElseThrow();
            if (row == null || inbox.isBeforeHorizon(table, oldest)) {
                throw new Failure(Kind.RETRIABLE, DUPLICATE);
            }
            if (sql.database().isMySqlOrMariaDb()) {
                inbox.parked.mark(sql, batch);
            } else if (sql.database() == Database.POSTGRES && batch.size() > 1) {
                forbidCommit(sql);
            }
            batch.forEach(delivery -> delivery.inboxRow = row);
            return row;
        } catch (SQLException e) {
            throw Failure.unusable(e);
        }
    }

    private void forbidCommit(Sql sql) throws SQLException {
        try {
            new PostgresTransaction(sql).forbidCommit();
        } catch (SQLException e) {
            if (e.getSQLState() != null) {
                throw e;
            }
            // Druid's wall cannot parse a cursor, and without one a handler's COMMIT would lose the later events.
            aloneTypes.addAll(handlers.types());
            throw new Failure(Kind.RETRIABLE, "the pool refuses DECLARE CURSOR, so all events run alone from now on");
        }
    }
}
