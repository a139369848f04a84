package io.github.postrider.spring.internal.kafka;

import static java.util.concurrent.TimeUnit.MILLISECONDS;

import io.github.postrider.spring.internal.backlog.Backlog;
import io.github.postrider.spring.internal.backlog.Delivery;
import io.github.postrider.spring.internal.backlog.Delivery.Step;
import io.github.postrider.spring.internal.backlog.Policy;
import io.github.postrider.spring.internal.base.Failure.Kind;
import io.github.postrider.spring.internal.base.GroupSettings;
import io.github.postrider.spring.internal.base.Loggers;
import java.time.Duration;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Semaphore;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.common.errors.RecordTooLargeException;
import org.apache.kafka.common.errors.RetriableException;
import org.slf4j.Logger;
import org.springframework.core.NestedExceptionUtils;

/** Copies the records that were given up to the dead-letter topic, in a thread that no good event waits for. */
final class DeadLetterWriter implements Runnable {
    private static final Logger log = Loggers.named("Copier");

    private final GroupSettings properties;
    private final KafkaSettings kafka;
    private final Backlog backlog;
    private final Semaphore work;
    private final CountDownLatch stopping;
    private final Runnable recheckTopics;
    private final DeadLetters deadLetters;
    private final ReplayWatch replays = new ReplayWatch(this::replayProgress, System::nanoTime);
    private Topics topics;

    DeadLetterWriter(GroupSettings properties, KafkaSettings kafka, Backlog backlog, Semaphore work,
            CountDownLatch stopping, Runnable recheckTopics) {
        this.properties = properties;
        this.kafka = kafka;
        this.backlog = backlog;
        this.work = work;
        this.stopping = stopping;
        this.recheckTopics = recheckTopics;
        deadLetters = new DeadLetters(properties, kafka);
    }

    @Override
    public void run() {
        try {
            while (stopping.getCount() > 0) {
                work.tryAcquire(100, MILLISECONDS);
                work.drainPermits();
                backlog.takeCopies().forEach(this::copy);
            }
        } catch (InterruptedException e) {
            log.error("dead letters wait, because their thread was interrupted");
        } finally {
            deadLetters.close();
            if (topics != null) {
                topics.close();
            }
        }
    }

    private void copy(Delivery delivery) {
        if (stopping.getCount() == 0) {
            return;
        }
        try {
            if (delivery.failure.kind == Kind.BEHIND && !delivery.replayed && replays.isUnderWay()) {
                backlog.resume(delivery, Step.ATTEMPT, ReplayWatch.CHECK);
                return;
            }
            var copy = deadLetters.send(delivery);
            // The producer would wait for a topic that was deleted until its own timeout, two minutes by default.
            copy.copy().orTimeout(DeadLetters.WAIT_MILLIS, MILLISECONDS).exceptionally(late -> {
                recheckTopics.run();
                return null;
            });
            copy.whenComplete((sent, error) -> {
                if (error == null) {
                    backlog.resume(delivery, Step.PARK, Duration.ZERO);
                } else {
                    refused(delivery, error, NestedExceptionUtils.getMostSpecificCause(error)
                            instanceof RetriableException);
                }
            });
        } catch (RuntimeException | Error e) {
            refused(delivery, e, false);
        }
    }

    /** Only the copy is repeated, unless the record merely followed its key, which may be free by then. */
    private void refused(Delivery delivery, Throwable error, boolean maybeWritten) {
        Throwable cause = NestedExceptionUtils.getMostSpecificCause(error);
        String refusal = cause + (cause instanceof RecordTooLargeException ? "; a dead letter may have "
                + (DeadLetters.MAX_BYTES >> 20) + " MiB, and the topic's max.message.bytes when compressed" : "");
        delivery.lastFailure = properties.deadTopic() + " did not take it: " + refusal;
        delivery.waitsFor = "forward";
        delivery.withFields(log.atError(), properties.group(), delivery.lastFailure)
                .log("cannot write {} to {}, so its key waits: {}; check the topic's ACLs and size limit",
                        delivery + " at " + delivery.position(), properties.deadTopic(), refusal);
        recheckTopics.run();
        Step again = delivery.failure.kind == Kind.BEHIND && !maybeWritten ? Step.ATTEMPT : Step.COPY;
        backlog.resume(delivery, again, Policy.outagePause(delivery));
    }

    private ReplayWatch.Progress replayProgress() {
        topics = topics != null ? topics : new Topics(Admin.create(kafka.admin()), stopping);
        return topics.replayProgress(properties);
    }
}
