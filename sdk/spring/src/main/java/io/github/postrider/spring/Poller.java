package io.github.postrider.spring;

import static java.util.concurrent.TimeUnit.SECONDS;

import io.github.postrider.spring.PostriderConsumer.Deleted;
import io.github.postrider.spring.PostriderConsumer.Status;
import java.time.Duration;
import java.util.Deque;
import java.util.List;
import java.util.concurrent.ConcurrentLinkedDeque;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.errors.RetriableException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.core.NestedExceptionUtils;

/**
 * One run of the consumer: a thread that polls Kafka, and its workers. It never gives up, because the service must keep
 * taking requests while Kafka is down.
 */
final class Poller {
    private static final Logger log = LoggerFactory.getLogger(Poller.class);
    private static final Duration SHUTDOWN_GRACE = Duration.ofSeconds(10);
    private static final int RETRY_SECONDS = 5;
    private static final int KEPT_DELETIONS = 100;

    private final PostriderProperties properties;
    private final KafkaSettings kafka;
    private final Inbox inbox;
    private final Backlog backlog;
    private final DeadLetters deadLetters;
    private final Thread thread = new Thread(this::run, "postrider-poller");
    private final CountDownLatch stopping = new CountDownLatch(1);
    private final Deque<Deleted> deleted = new ConcurrentLinkedDeque<>();
    private volatile Member member;
    private volatile String error = "it is waiting for Kafka's first answer";
    private volatile boolean topicsExist;
    private long lastTopicCheck;

    /** Returns at once, and connects in the background. */
    Poller(PostriderProperties properties, KafkaSettings kafka, Inbox inbox, Tracing tracing, int concurrency) {
        this.properties = properties;
        this.kafka = kafka;
        this.inbox = inbox;
        backlog = new Backlog(concurrency, System::nanoTime);
        deadLetters = new DeadLetters(properties, kafka);
        var worker = new Worker(properties, backlog, inbox, tracing, new Policy(properties, System::nanoTime),
                deadLetters, () -> topicsExist = false);
        for (int i = 1; i <= concurrency; i++) {
            var working = new Thread(worker, "postrider-" + i);
            // A handler that hangs must not keep the JVM from exiting.
            working.setDaemon(true);
            working.start();
        }
        // A service without a web server lives as long as this thread.
        thread.setDaemon(false);
        thread.start();
    }

    /** Handlers are not interrupted, because one that swallows the interrupt would return as if it had finished. */
    void stop() throws InterruptedException {
        try {
            for (Delivery unfinished : backlog.stop(SHUTDOWN_GRACE)) {
                log.warn("the handler of {} has outlasted the shutdown, so it will be delivered again", unfinished);
            }
        } finally {
            inbox.close();
            stopping.countDown();
        }
        thread.join();
        deadLetters.close();
    }

    Status status() {
        Member current = member;
        return new Status(current != null, current != null ? current.error() : error, backlog.waits(),
                List.copyOf(deleted));
    }

    private void run() {
        try {
            do {
                try {
                    consume();
                } catch (ExecutionException | RuntimeException | Error e) {
                    error = NestedExceptionUtils.getMostSpecificCause(e).toString();
                    if (stopping.getCount() > 0) {
                        log.error("cannot consume from {}, retrying: {}; check spring.kafka.* and the group's ACLs",
                                kafka.consumer().get("bootstrap.servers"), error);
                    }
                }
            } while (!stopping.await(RETRY_SECONDS, SECONDS));
        } catch (InterruptedException e) {
            error = "its thread was interrupted";
            log.error("the consumer has stopped, because {}", error);
        }
    }

    private void consume() throws ExecutionException, InterruptedException {
        ExecutionException refusal = createTopics();
        // If Kafka answers but refuses a topic, good events can still be applied.
        if (refusal != null && refusal.getCause() instanceof RetriableException) {
            throw refusal;
        }
        try (var joined = new Member(new KafkaConsumer<>(kafka.consumer()), properties, backlog,
                kafka.maxPollInterval(), this::onDeleted)) {
            member = joined;
            while (stopping.getCount() > 0) {
                joined.step();
                if (!topicsExist && System.nanoTime() - lastTopicCheck > SECONDS.toNanos(RETRY_SECONDS)) {
                    createTopics();
                }
            }
            joined.finish();
        } finally {
            member = null;
        }
    }

    /** Returns why it has failed, or null. */
    private ExecutionException createTopics() throws InterruptedException {
        try (var topics = new Topics(Admin.create(kafka.admin()), stopping)) {
            topics.createMissing(properties);
            topicsExist = true;
            return null;
        } catch (ExecutionException e) {
            if (!(e.getCause() instanceof RetriableException)) {
                log.warn("cannot find or create the topics, retrying: {}; check spring.kafka.*, or create {} and {}",
                        e.getCause(), properties.deadTopic(), properties.replayTopic());
            }
            return e;
        } finally {
            lastTopicCheck = System.nanoTime();
        }
    }

    private void onDeleted(Deleted gap) {
        deleted.add(gap);
        if (deleted.size() > KEPT_DELETIONS) {
            deleted.remove();
        }
        log.error("Kafka deleted the offsets {} to {} of {}-{} before the group {} read them; unless they held only "
                + "markers and aborted records, events are lost; see docs/runbook.md#when-kafka-deletes-unread-records",
                gap.firstOffset(), gap.lastOffset(), gap.topic(), gap.partition(), properties.group());
    }
}
