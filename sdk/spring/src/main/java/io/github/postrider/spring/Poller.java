package io.github.postrider.spring;

import static java.util.concurrent.TimeUnit.SECONDS;

import io.github.postrider.spring.PostriderConsumer.Deleted;
import io.github.postrider.spring.PostriderConsumer.Status;
import java.time.Duration;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentLinkedDeque;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Semaphore;
import java.util.function.Function;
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
    private final Metrics metrics;
    private final Thread copier;
    private final Thread thread = new Thread(this::run, "postrider-poller");
    private final CountDownLatch stopping = new CountDownLatch(1);
    private final Deque<Deleted> deleted = new ConcurrentLinkedDeque<>();
    private volatile Member member;
    private volatile String error = "it is waiting for Kafka's first answer";
    private volatile boolean topicsExist;
    private long lastTopicCheck;
    private volatile Map<String, Long> parkedKeys = Map.of();
    private volatile String databaseError;

    /** Returns at once, and connects in the background. */
    Poller(PostriderProperties properties, KafkaSettings kafka, Inbox inbox, Metrics metrics, int concurrency,
            Function<Backlog, Worker> workerOf) {
        this.properties = properties;
        this.kafka = kafka;
        this.inbox = inbox;
        this.metrics = metrics;
        var copies = new Semaphore(0);
        backlog = new Backlog(new Policy(properties, System::nanoTime), concurrency, copies::release, System::nanoTime);
        copier = daemon("postrider-dead-letters",
                new Copier(properties, kafka, backlog, copies, stopping, () -> topicsExist = false));
        Worker worker = workerOf.apply(backlog);
        for (int i = 1; i <= concurrency; i++) {
            daemon("postrider-" + i, worker);
        }
        if (metrics.isEnabled()) {
            showMetrics();
            daemon("postrider-metrics", this::countParkedKeys);
        }
        // A service without a web server lives as long as this thread.
        thread.setDaemon(false);
        thread.start();
    }

    /** A handler or a database that hangs must not keep the JVM from exiting. */
    private static Thread daemon(String name, Runnable work) {
        var daemon = new Thread(work, name);
        daemon.setDaemon(true);
        daemon.start();
        return daemon;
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
        thread.join(SHUTDOWN_GRACE.toMillis() * 2);
        copier.join(SHUTDOWN_GRACE.toMillis());
    }

    Status status() {
        Member current = member;
        String problem = current == null ? error : current.error();
        return new Status(current != null, problem != null ? problem : databaseError,
                Reports.waits(backlog.snapshots()), List.copyOf(deleted));
    }

    private void run() {
        try {
            do {
                try {
                    consume();
                } catch (Failure failure) {
                    if (!failure.redacted(false).equals(error)) {
                        error = failure.redacted(false);
                        log.error("the consumer stays out of its group: {}", error);
                    }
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
        inbox.apart(Grants::check);
        var client = new KafkaConsumer<byte[], byte[]>(kafka.consumer());
        Runnable unbind = metrics.bind(client);
        try (var joined = new Member(client, properties, backlog, inbox.parked, kafka.maxPollInterval(),
                this::onDeleted)) {
            member = joined;
            long shown = System.nanoTime();
            while (stopping.getCount() > 0) {
                joined.step();
                if (metrics.isEnabled() && System.nanoTime() - shown > SECONDS.toNanos(1)) {
                    shown = System.nanoTime();
                    showMetrics();
                }
                if (!topicsExist && System.nanoTime() - lastTopicCheck > SECONDS.toNanos(RETRY_SECONDS)) {
                    createTopics();
                }
            }
            joined.finish();
        } finally {
            member = null;
            unbind.run();
            showMetrics();
        }
    }

    private void showMetrics() {
        Member current = member;
        var blocked = new HashMap<String, Long>(current == null ? Map.of() : parkedKeys);
        backlog.snapshots().values().stream().flatMap(snapshot -> snapshot.blockers().stream())
                .filter(blocker -> blocker.waited() >= Reports.OVERDUE_AFTER)
                .forEach(blocker -> blocked.merge(blocker.delivery().originTopic, 1L, Long::sum));
        boolean up = current != null && current.error() == null && databaseError == null;
        metrics.show(up, current == null ? Map.of() : current.lags(), blocked);
    }

    /** The polling thread must not wait for the database. */
    private void countParkedKeys() {
        try {
            do {
                try {
                    var counts = new HashMap<String, Long>();
                    if (member != null) {
                        inbox.apart(sql -> sql.texts("SELECT 1"));
                        properties.topics().forEach(topic -> counts.put(topic, inbox.parked.countKeys(topic)));
                    }
                    parkedKeys = counts;
                    databaseError = null;
                } catch (Failure failure) {
                    if (databaseError == null && stopping.getCount() > 0) {
                        log.warn("inbox_up is 0: {}", failure.redacted(false));
                    }
                    databaseError = failure.redacted(false);
                }
            } while (!stopping.await(RETRY_SECONDS, SECONDS));
        } catch (InterruptedException e) {
            log.error("inbox_blocked_keys stands still, because its thread was interrupted");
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
