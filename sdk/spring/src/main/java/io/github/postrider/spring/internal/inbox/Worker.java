package io.github.postrider.spring.internal.inbox;

import io.github.postrider.spring.DeadLetterEvent;
import io.github.postrider.spring.internal.backlog.Backlog;
import io.github.postrider.spring.internal.backlog.Delivery;
import io.github.postrider.spring.internal.backlog.Delivery.Step;
import io.github.postrider.spring.internal.backlog.Partition;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.Failure.Kind;
import io.github.postrider.spring.internal.base.GroupOptions.OnFailure;
import io.github.postrider.spring.internal.base.GroupSettings;
import io.github.postrider.spring.internal.base.Loggers;
import io.github.postrider.spring.internal.base.Names;
import io.github.postrider.spring.internal.base.tracing.Tracing;
import io.github.postrider.spring.internal.inbox.Attempt.Outcome;
import java.util.List;
import java.util.Objects;
import org.slf4j.Logger;
import org.slf4j.event.Level;
import org.slf4j.spi.LoggingEventBuilder;
import org.springframework.context.ApplicationEventPublisher;

/** Takes records from the backlog, runs one step of each, and reports its outcome. Several threads run one instance. */
public record Worker(GroupSettings properties, Backlog backlog, Inbox inbox, Batches batches, Tracing tracing,
        Metrics metrics, ApplicationEventPublisher events, Shares shares) implements Runnable {
    private static final Logger log = Loggers.named("Worker");
    private static final Failure OWN_FAULT = new Failure(Kind.UNAVAILABLE, "its failure could not be handled");

    @Override
    public void run() {
        for (Delivery delivery = take(); delivery != null; delivery = take()) {
            shares.connections().acquireUninterruptibly();
            try {
                Thread.interrupted();
                work(delivery);
            } finally {
                shares.connections().release();
            }
        }
    }

    public void work(Delivery first) {
        List<Delivery> batch = backlog.extend(first, properties.options().batch());
        if (batch.size() > 1) {
            runBatch(batch);
        } else {
            runAlone(first);
        }
    }

    private void runAlone(Delivery delivery) {
        Failure failure = OWN_FAULT;
        try {
            failure = step(delivery);
        } catch (RuntimeException | Error e) {
            // The thread must survive even a lack of memory, or its share of the work would silently stop.
            log.error("{} waits, because {}: {}", delivery, OWN_FAULT.getMessage(), e.getClass().getName());
        } finally {
            backlog.end(delivery, failure);
            ThreadContexts.clear();
        }
    }

    private void runBatch(List<Delivery> batch) {
        long began = System.nanoTime();
        int finished = -1;
        try {
            List<Outcome> outcomes = batches.apply(batch, backlog::reach);
            finished = outcomes.size();
            long took = System.nanoTime() - began;
            for (int i = 0; i < finished; i++) {
                report(batch.get(i), outcomes.get(i), took / finished);
            }
        } catch (RuntimeException | Error e) {
            log.info("the batch at {} is split: {}", batch.get(0).position(),
                    e instanceof Failure failure ? failure.redacted(false) : e.getClass().getName());
        } finally {
            backlog.endBatch(batch, finished);
            ThreadContexts.clear();
        }
    }

    /** Only a stop ends a worker. An interrupt was meant for a handler, and must not reach the next one. */
    private Delivery take() {
        while (true) {
            Thread.interrupted();
            try {
                return backlog.take();
            } catch (InterruptedException e) {
                log.debug("ignoring an interrupt");
            }
        }
    }

    /** Returns null if the record is finished. */
    private Failure step(Delivery delivery) {
        long began = System.nanoTime();
        var attempt = new Attempt(inbox, delivery);
        try {
            if (delivery.step == Step.PARK) {
                if (!delivery.superseded) {
                    attempt.park();
                }
                announce(delivery, delivery.failure);
                return null;
            }
            inbox.identify(delivery);
            boolean traced = delivery.id != null && !delivery.isDiscard() && !inbox.isIgnored(delivery);
            Outcome outcome = traced ? delivery.traced(tracing, properties.group(), attempt::apply) : attempt.apply();
            report(delivery, outcome, System.nanoTime() - began);
            return null;
        } catch (Failure failure) {
            if (failure.kind != Kind.BEHIND) {
                logFailure(delivery, failure);
            }
            if (failure.kind != Kind.AHEAD
                    && (failure.kind.isRetried() || properties.options().onFailure() == OnFailure.HOLD)) {
                metrics.attempted(delivery, "retry", System.nanoTime() - began);
            }
            return failure;
        }
    }

    private void report(Delivery delivery, Outcome outcome, long took) {
        boolean isNew = outcome == Outcome.APPLIED || outcome == Outcome.IGNORED;
        metrics.attempted(delivery, isNew ? "ok" : "duplicate", took);
        Level level = outcome == Outcome.IGNORED ? Level.DEBUG : Level.INFO;
        if (log.isEnabledForLevel(level)) {
            about(delivery, level, null).log("{} {}", outcome.text, delivery);
        }
    }

    private void announce(Delivery delivery, Failure failure) {
        metrics.gaveUp(delivery, failure.kind.deadLetterClass);
        about(delivery, Level.ERROR, failure.redacted(false))
                .log("{} is a dead letter in {} ({})", delivery, properties.deadTopic(), failure.kind.deadLetterClass);
        Throwable error = Objects.requireNonNullElse(failure.getCause(), failure);
        try {
            events.publishEvent(
                    new DeadLetterEvent(delivery.id, delivery.type, delivery.record, error, properties.group()));
        } catch (RuntimeException | Error e) {
            about(delivery, Level.ERROR, e.getClass().getName())
                    .log("a listener for the dead letter of {} failed with {}", delivery, e.getClass().getName());
        }
    }

    private void logFailure(Delivery delivery, Failure failure) {
        String cause = failure.redacted(false);
        boolean isNew = !cause.equals(delivery.lastFailure);
        delivery.lastFailure = cause.intern(); // Thousands of waiting keys mostly have the same one.
        if (failure.kind == Kind.RETRY_AFTER) {
            about(delivery, isNew ? Level.INFO : Level.DEBUG, null).log("{} waits at its handler's request", delivery);
            return;
        }
        if (failure.kind == Kind.AHEAD) {
            about(delivery, isNew ? Level.INFO : Level.DEBUG, null).log("the replay of {} waits: {}", delivery, cause);
            return;
        }
        boolean withFrames = isNew && backlog.waitingKeys(delivery.partition) < Partition.SHOWN_KEYS;
        about(delivery, Level.WARN, cause).log("{} failed, attempt {}, at {}: {}",
                delivery, delivery.attempts, delivery.position(), withFrames ? failure.redacted(true) : cause);
        if (properties.options().onFailure() == OnFailure.HOLD && delivery.attempts == 1) {
            about(delivery, Level.WARN, cause)
                    .log("{} holds its partition; for the error's message, set this logger to DEBUG", delivery);
        }
        // Until there is a dead letter, only this has the message. It can quote the payload, so the user must ask.
        if (log.isDebugEnabled()) {
            about(delivery, Level.DEBUG, cause).log("{}: {}", delivery, Names.printable(delivery.reason(failure)));
        }
    }

    private LoggingEventBuilder about(Delivery delivery, Level level, String error) {
        return delivery.withFields(log.atLevel(level), properties.group(), error);
    }
}
