package io.github.postrider.spring.internal.kafka;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.MINUTES;
import static java.util.concurrent.TimeUnit.NANOSECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;

import io.github.postrider.spring.PostriderConsumer.Status;
import io.github.postrider.spring.internal.backlog.Backlog;
import io.github.postrider.spring.internal.backlog.Delivery;
import io.github.postrider.spring.internal.backlog.Partition;
import io.github.postrider.spring.internal.backlog.Policy;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.GroupOptions;
import io.github.postrider.spring.internal.base.GroupSettings;
import io.github.postrider.spring.internal.base.Loggers;
import io.github.postrider.spring.internal.inbox.Inbox;
import io.github.postrider.spring.internal.inbox.Metrics;
import io.github.postrider.spring.internal.inbox.Worker;
import io.github.postrider.spring.internal.position.Position;
import java.time.Duration;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Semaphore;
import java.util.function.Function;
import java.util.stream.Stream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.errors.FencedInstanceIdException;
import org.apache.kafka.common.errors.InconsistentGroupProtocolException;
import org.apache.kafka.common.errors.RetriableException;
import org.slf4j.Logger;
import org.springframework.core.NestedExceptionUtils;

/**
 * One run of the consumer: a thread that polls Kafka, and its workers. It never gives up, because the service must keep
 * taking requests while Kafka is down.
 */
public final class Poller {
    private static final Logger log = Loggers.named("Poller");
    // This much of a shutdown, or a third of a short one, is kept for committing and leaving the group.
    private static final Duration LEAVING = Duration.ofSeconds(10);
    private static final int RETRY_SECONDS = 5;

    private final GroupSettings properties;
    private final KafkaSettings kafka;
    private final Inbox inbox;
    private final Backlog backlog;
    private final Metrics metrics;
    private final Thread deadLetterWriter;
    private final Thread thread = new Thread(this::run, "postrider-poller");
    private final CountDownLatch stopping = new CountDownLatch(1);
    private final Checkpoint checkpoint;
    private final Gaps gaps;
    private final Latest latest;
    private final Admission admission;
    private final long budget;
    private long refused;
    private volatile Duration leaving = LEAVING;
    private volatile Member member;
    private volatile String error = "it is waiting for Kafka's first answer";
    private volatile boolean topicsExist;
    private long lastTopicCheck;
    private volatile Map<String, Long> parkedKeys = Map.of();
    private volatile String databaseError;

    /** Returns at once, and connects in the background. */
    public Poller(GroupSettings properties, KafkaSettings kafka, Inbox inbox, Checkpoint checkpoint, Metrics metrics,
            Latest latest, Admission admission, int concurrency, Function<Backlog, Worker> workerOf) {
        this.properties = properties;
        this.kafka = kafka;
        this.inbox = inbox;
        this.checkpoint = checkpoint;
        this.latest = latest;
        this.admission = admission;
        this.metrics = metrics;
        gaps = new Gaps(properties.group());
        var copies = new Semaphore(0);
        backlog = new Backlog(new Policy(properties, System::nanoTime), concurrency, copies::release, System::nanoTime);
        deadLetterWriter = daemon("postrider-dead-letters",
                new DeadLetterWriter(properties, kafka, backlog, copies, stopping, () -> topicsExist = false));
        deadLetterWriter.start();
        Worker worker = workerOf.apply(backlog);
        budget = worker.shares().bytes();
        for (int i = 1; i <= concurrency; i++) {
            daemon("postrider-" + i, worker).start();
        }
        if (metrics.isEnabled()) {
            showMetrics();
            daemon("postrider-metrics", () -> worker.tracing().unsampled(this::countParkedKeys)).start();
        }
        // A service without a web server lives as long as this thread.
        thread.setDaemon(false);
        thread.start();
    }

    /** A handler or a database that hangs must not keep the JVM from exiting. */
    public static Thread daemon(String name, Runnable work) {
        var daemon = new Thread(work, name);
        daemon.setDaemon(true);
        return daemon;
    }

    /** Handlers are not interrupted, because one that swallows the interrupt would return as if it had finished. */
    public void stop(Duration limit) throws InterruptedException {
        leaving = Collections.min(List.of(LEAVING, limit.dividedBy(3)));
        try {
            for (Delivery unfinished : backlog.stop(limit.minus(leaving))) {
                log.warn("the handler of {} has outlasted the shutdown, so it will be delivered again", unfinished);
            }
        } finally {
            inbox.close();
            if (inbox.server.isStopped()) {
                admission.forget();
            }
            stopping.countDown();
        }
        long deadline = System.nanoTime() + leaving.toNanos();
        for (Thread each : List.of(thread, deadLetterWriter)) {
            NANOSECONDS.timedJoin(each, deadline - System.nanoTime());
            if (each.isAlive()) {
                log.warn("the shutdown does not wait longer for {}, so offsets may not be committed", each.getName());
                each.interrupt();
            }
        }
    }

    public Status status() {
        Member current = member;
        return new Status(current != null, current == null ? error : problem(current),
                Reports.waits(backlog.snapshots()), gaps.history());
    }

    private String problem(Member current) {
        return Stream.of(gaps.error(), current.error(), databaseError).filter(Objects::nonNull).findFirst()
                .orElse(null);
    }

    private void run() {
        try {
            do {
                try {
                    consume();
                } catch (Failure failure) {
                    if (!failure.redacted(false).equals(error) || System.nanoTime() - refused > MINUTES.toNanos(1)) {
                        refused = System.nanoTime();
                        error = failure.redacted(false);
                        log.error("the consumer stays out of its group: {}", error);
                    }
                } catch (ExecutionException | RuntimeException | Error e) {
                    error = NestedExceptionUtils.getMostSpecificCause(e) + "; " + advice(e);
                    if (stopping.getCount() > 0) {
                        log.error("cannot consume from {}, retrying: {}",
                                kafka.consumer().get("bootstrap.servers"), error);
                    }
                }
            } while (!stopping.await(RETRY_SECONDS, SECONDS));
        } catch (InterruptedException e) {
            error = "its thread was interrupted";
            log.error("the consumer has stopped, because {}", error);
        } finally {
            checkpoint.close();
        }
    }

    private String advice(Throwable failure) {
        if (failure instanceof OutOfMemoryError) {
            return "raise the heap's size";
        }
        if (failure instanceof InconsistentGroupProtocolException) {
            return "remove partition.assignment.strategy from spring.kafka.*, or name one that all members have";
        }
        return failure instanceof FencedInstanceIdException ? "give each replica its own group.instance.id"
                : "check spring.kafka.* and the group's ACLs";
    }

    private void consume() throws ExecutionException, InterruptedException {
        ExecutionException refusal = createTopics();
        // If Kafka answers but refuses a topic, good events can still be applied.
        if (refusal != null && refusal.getCause() instanceof RetriableException) {
            throw refusal;
        }
        try (var logs = new Logs(Admin.create(kafka.observer()), properties.group())) {
            var history = await(admission.ask(logs));
            Set<Position.Row> rows = await(checkpoint.checkGrants());
            admission.require(history, rows);
            var client = new KafkaConsumer<>(kafka.consumer(Fetcher.POLL_RECORDS),
                    new Fetcher.Bytes(), new Fetcher.Bytes());
            var fetcher = new Fetcher(client, properties.replayTopic(), backlog, budget);
            var assignments = new Assignments(properties, fetcher, backlog, inbox.parked, logs, checkpoint, gaps);
            inbox.originals.askKafka = logs::end;
            inbox.onOutage = assignments::onOutage;
            Runnable unbind = metrics.bind(client);
            try (var joined = new Member(client, properties, backlog, inbox.parked, fetcher, assignments,
                    kafka.maxPollInterval(), latest)) {
                if (properties.options().start() == GroupOptions.Start.LATEST) {
                    latest.findEnds(client, properties.options().topics(), rows);
                }
                member = joined;
                poll(joined);
                joined.finish(leaving);
            } finally {
                member = null;
                gaps.closeAll();
                unbind.run();
                showMetrics();
            }
        }
    }

    /** A database that hangs must not keep this thread, and so the JVM, from ending. */
    private <T> T await(CompletableFuture<T> answer) throws InterruptedException {
        while (!answer.isDone()) {
            if (stopping.await(10, MILLISECONDS)) {
                throw new CancellationException("the consumer is stopping");
            }
        }
        try {
            return answer.join();
        } catch (CompletionException e) {
            throw e.getCause() instanceof Failure failure ? failure : e;
        }
    }

    private void poll(Member joined) throws InterruptedException {
        long shown = System.nanoTime();
        while (stopping.getCount() > 0) {
            joined.step();
            if (System.nanoTime() - shown > SECONDS.toNanos(1)) {
                shown = System.nanoTime();
                gaps.remind();
                if (metrics.isEnabled()) {
                    showMetrics();
                }
            }
            if (!topicsExist && System.nanoTime() - lastTopicCheck > SECONDS.toNanos(RETRY_SECONDS)) {
                createTopics();
            }
        }
    }

    private void showMetrics() {
        Member current = member;
        var blocked = new HashMap<String, Long>(current == null ? Map.of() : parkedKeys);
        var snapshots = backlog.snapshots().values();
        snapshots.forEach(snapshot ->
                snapshot.unlisted().overdue().forEach((topic, keys) -> blocked.merge(topic, keys, Long::sum)));
        snapshots.stream().flatMap(snapshot -> snapshot.blockers().stream())
                .filter(blocker -> blocker.waited() >= Partition.OVERDUE_AFTER)
                .forEach(blocker -> blocked.merge(blocker.delivery().originTopic, 1L, Long::sum));
        boolean up = current != null && problem(current) == null;
        metrics.show(up, current == null ? Map.of() : current.lags(), blocked);
    }

    /** The polling thread must not wait for the database. */
    private Void countParkedKeys() {
        try {
            do {
                try {
                    var counts = new HashMap<String, Long>();
                    if (member != null) {
                        inbox.apart(sql -> null);
                        properties.options().topics()
                                .forEach(topic -> counts.put(topic, inbox.parked.countKeys(topic)));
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
        return null;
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
}
