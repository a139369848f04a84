package io.github.postrider.spring;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import io.github.postrider.spring.Failure.Kind;
import io.github.postrider.spring.PostriderProperties.OnFailure;
import java.time.Duration;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.core.NestedExceptionUtils;

/** Takes records from the backlog, and applies, retries or dead-letters each. Several threads run one instance. */
record Worker(PostriderProperties properties, Backlog backlog, Inbox inbox, Tracing tracing, Policy policy,
        DeadLetters deadLetters, Runnable recheckTopics) implements Runnable {
    private static final Logger log = LoggerFactory.getLogger(Worker.class);
    private static final Duration AFTER_OWN_FAULT = Duration.ofSeconds(5);

    @Override
    public void run() {
        for (Delivery delivery = take(); delivery != null; delivery = take()) {
            Duration pause = AFTER_OWN_FAULT;
            try {
                pause = attempt(delivery);
            } catch (RuntimeException | Error e) {
                // The thread must survive even a lack of memory, or its share of the work would silently stop.
                log.error("{} waits, because its failure could not be handled: {}", delivery, e.getClass().getName());
            } finally {
                backlog.end(delivery, pause);
            }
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

    /** Returns the pause before the next attempt, or null if the record is finished. */
    private Duration attempt(Delivery delivery) {
        long began = System.nanoTime();
        try {
            apply(delivery);
            return null;
        } catch (Failure failure) {
            delivery.lastFailure = failure.redacted(false);
            log.warn("{} failed, attempt {}, at {}: {}",
                    delivery, delivery.attempts, delivery.position(), failure.redacted(delivery.attempts == 1));
            if (properties.onFailure() == OnFailure.HOLD) {
                logHeld(delivery, failure);
            }
            if (policy.givesUp(delivery, failure) && writeDeadLetter(delivery, failure)) {
                return null;
            }
            return policy.scheduleRetry(delivery, failure, Duration.ofNanos(System.nanoTime() - began));
        }
    }

    private void apply(Delivery delivery) {
        if (delivery.isDiscard()) {
            if (delivery.id != null) {
                inbox.apply(delivery);
            }
            log.info("discarded {}", delivery);
        } else if (delivery.type != null && properties.ignoredTypes().contains(delivery.type)) {
            log.debug("ignoring {}", delivery);
        } else if (delivery.id == null) {
            throw new Failure(Kind.NO_ID, "the record has no usable id; set event_id to at most 255 characters");
        } else if (tracing.continuing(delivery, properties.group(), () -> inbox.apply(delivery))) {
            log.info("applied {}", delivery);
        } else {
            log.info("skipping duplicate {}", delivery);
        }
    }

    /** A held event has no dead letter to carry the message. It can quote the payload, so the user must ask for it. */
    private static void logHeld(Delivery delivery, Failure failure) {
        if (delivery.attempts == 1) {
            log.warn("{} holds its partition; for the error's message, set this logger to DEBUG", delivery);
        }
        log.debug("{}: {}", delivery, failure.reason());
    }

    /** Returns whether Kafka has acknowledged the dead letter. One that is still in flight is not sent again. */
    private boolean writeDeadLetter(Delivery delivery, Failure failure) {
        try {
            if (delivery.deadLetter == null || delivery.deadLetter.isCompletedExceptionally()) {
                delivery.deadLetter = deadLetters.send(delivery, failure);
            }
            delivery.deadLetter.copy().orTimeout(DeadLetters.WAIT_MILLIS, MILLISECONDS).join();
        } catch (RuntimeException e) {
            String refusal = NestedExceptionUtils.getMostSpecificCause(e).toString();
            delivery.lastFailure = properties.deadTopic() + " did not take it: " + refusal;
            log.error("cannot write {} to {}, so its partition waits: {}; check the topic's ACLs and size limit",
                    delivery, properties.deadTopic(), refusal);
            recheckTopics.run();
            return false;
        }
        log.error("{} is a dead letter in {} ({})", delivery, properties.deadTopic(), failure.kind.deadLetterClass);
        return true;
    }
}
