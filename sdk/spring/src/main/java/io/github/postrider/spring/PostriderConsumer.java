package io.github.postrider.spring;

import static java.util.stream.Collectors.joining;

import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.GroupSettings;
import io.github.postrider.spring.internal.base.Libraries;
import io.github.postrider.spring.internal.base.json.Json;
import io.github.postrider.spring.internal.base.tracing.Tracing;
import io.github.postrider.spring.internal.base.transaction.TransactionManagers;
import io.github.postrider.spring.internal.inbox.Batches;
import io.github.postrider.spring.internal.inbox.Groups;
import io.github.postrider.spring.internal.inbox.Handlers;
import io.github.postrider.spring.internal.inbox.Inbox;
import io.github.postrider.spring.internal.inbox.Metrics;
import io.github.postrider.spring.internal.inbox.MicrometerMetrics;
import io.github.postrider.spring.internal.inbox.Shares;
import io.github.postrider.spring.internal.inbox.Worker;
import io.github.postrider.spring.internal.kafka.Admission;
import io.github.postrider.spring.internal.kafka.Checkpoint;
import io.github.postrider.spring.internal.kafka.KafkaSettings;
import io.github.postrider.spring.internal.kafka.Latest;
import io.github.postrider.spring.internal.kafka.OtherListeners;
import io.github.postrider.spring.internal.kafka.Poller;
import java.sql.SQLException;
import java.time.Duration;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.TreeMap;
import java.util.function.Supplier;
import javax.sql.DataSource;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.context.ApplicationContext;
import org.springframework.context.SmartLifecycle;
import org.springframework.util.Assert;

/**
 * Reads the topics of each group, and applies each event once through its handler. It starts and stops with the
 * application. A set-up that can never work fails the start, but an outage of Kafka or the database does not.
 */
public final class PostriderConsumer implements SmartLifecycle {
    /**
     * What the consumer is doing. Keep it out of readiness probes, or an outage of Kafka takes your service down too.
     *
     * @param running whether it has started, and has subscribed to its topics
     * @param error why it is not running, cannot reach Kafka or the database, or has stopped a partition, or null
     * @param waiting of each partition, about the hundred keys that have waited longest
     * @param deleted the last hundred deletions since the start
     */
    public record Status(boolean running, String error, List<Wait> waiting, List<Deleted> deleted) {}

    /**
     * An event that holds up its key, because it has failed or has been in its handler for over ten seconds.
     *
     * @param reason a description that never quotes the payload
     */
    public record Wait(String topic, int partition, long offset, String eventId, int attempts, String reason) {}

    /** Offsets that Kafka deleted before the group read them. They may have held only markers and aborted records. */
    public record Deleted(String topic, int partition, long firstOffset, long lastOffset) {}

    private static final Logger log = LoggerFactory.getLogger(PostriderConsumer.class);

    private final Groups groups;
    private final Tracing tracing;
    private final ApplicationContext context;
    private final Map<String, Metrics> metrics = new HashMap<>();
    private final Map<String, Admission> admissions = new HashMap<>();
    private Duration shutdownTimeout;
    private volatile Map<String, Poller> pollers = Map.of();
    private volatile String whyNotRunning = "it has not been started";

    PostriderConsumer(Groups groups, Tracing tracing, ApplicationContext context) {
        this.groups = groups;
        this.tracing = tracing;
        this.context = context;
    }

    /** Returns the state of this replica's groups together, without asking Kafka or the database. */
    public Status status() {
        var all = new TreeMap<String, Status>();
        pollers.forEach((group, poller) -> all.put(group, poller.status()));
        if (all.size() < 2) {
            return all.isEmpty() ? notRunning() : all.firstEntry().getValue();
        }
        String errors = all.keySet().stream().filter(group -> all.get(group).error() != null)
                .map(group -> group + ": " + all.get(group).error()).collect(joining("; "));
        return new Status(all.values().stream().allMatch(Status::running), errors.isEmpty() ? null : errors,
                all.values().stream().flatMap(it -> it.waiting().stream()).toList(),
                all.values().stream().flatMap(it -> it.deleted().stream()).toList());
    }

    /** Returns the state of one group. */
    public Status status(String group) {
        Assert.isTrue(groups.find(group).isPresent(), () -> "the application has no group " + group);
        Poller poller = pollers.get(group);
        return poller != null ? poller.status() : notRunning();
    }

    private Status notRunning() {
        return new Status(false, whyNotRunning, List.of(), List.of());
    }

    @Override
    public synchronized void start() {
        if (isRunning()) {
            return;
        }
        if (groups.inUse().isEmpty()) {
            whyNotRunning = "postrider.group is not set";
            return;
        }
        DataSource dataSource = context.getBeanProvider(DataSource.class).getIfUnique();
        Assert.state(dataSource != null, "the inbox needs a DataSource; declare one, or mark one as @Primary");
        // A test would otherwise take the events of the group that the developer's running service is in.
        if (isH2AfterChecks(dataSource)) {
            whyNotRunning = "the database is H2, which is only for tests";
            log.info("the consumer does not start, because {}; TestEvents delivers to the handlers", whyNotRunning);
            return;
        }
        shutdownTimeout = Binder.get(context.getEnvironment())
                .bind("spring.lifecycle.timeout-per-shutdown-phase", Duration.class).orElse(Duration.ofSeconds(30));
        // No group may begin before all are checked, because Spring does not stop what has failed to start.
        var checked = new LinkedHashMap<String, Supplier<Poller>>();
        Shares shares = Shares.of(dataSource, groups.inUse().size());
        groups.inUse().forEach(it -> checked.put(it.settings.group(), check(it, dataSource, shares)));
        var started = new HashMap<String, Poller>();
        checked.forEach((group, start) -> started.put(group, start.get()));
        pollers = started;
    }

    private Supplier<Poller> check(Handlers handlers, DataSource dataSource, Shares shares) {
        GroupSettings settings = handlers.settings;
        Assert.state(settings.group() != null, () -> handlers.types() + " have handlers but no consumer; "
                + "set postrider.group and postrider.topics, or name a group in their @PostriderHandler");
        Assert.state(settings.isTopLevel() || !handlers.types().isEmpty(), () -> "the group " + settings.group()
                + " has no handler; name it in a @PostriderHandler, or remove " + settings.prefix() + "*");
        Assert.state(Libraries.KAFKA, "postrider.group is set, but " + Libraries.NO_KAFKA);
        context.getBean(Json.class).require(); // Even without a handler, it must read the marks of offsets.
        OtherListeners.requireApart(context, settings);
        int concurrency = Objects.requireNonNullElseGet(settings.options().concurrency(),
                () -> listenerProperty("concurrency", Integer.class, 1));
        Assert.state(concurrency > 0, "spring.kafka.listener.concurrency must be at least 1");
        Assert.state(settings.options().partitionConcurrency() <= concurrency, () -> settings.prefix()
                + "partition-concurrency is above the group's concurrency of " + concurrency + "; raise that too");
        List<Outbox> outboxes = context.getBeanProvider(Outbox.class).stream().toList();
        var inbox = new Inbox(settings, dataSource, TransactionManagers.of(dataSource, context), handlers,
                database -> outboxes.forEach(outbox -> outbox.describe(dataSource, database)));
        var kafka = KafkaSettings.of(context, settings);
        handlers.useKeys(settings.options().keyFile());
        Metrics own = metrics.computeIfAbsent(settings.group(),
                group -> Libraries.MICROMETER ? MicrometerMetrics.of(context, group) : new Metrics());
        Admission admission = admissions.computeIfAbsent(settings.group(), group -> new Admission(settings));
        return () -> new Poller(settings, kafka, inbox, new Checkpoint(dataSource, settings, tracing, inbox.server),
                own, new Latest(context.getStartupDate()), admission, concurrency,
                backlog -> new Worker(settings, backlog, inbox, new Batches(settings, inbox, handlers, tracing),
                        tracing, own, context, shares));
    }

    /** It throws for an unsupported database or isolation level. A database that is down is not H2. */
    private boolean isH2AfterChecks(DataSource dataSource) {
        try (var connection = dataSource.getConnection()) {
            for (Handlers handlers : groups.inUse()) {
                handlers.requireIsolation(connection);
            }
            return Database.of(connection) == Database.H2;
        } catch (SQLException e) {
            // A driver's message can quote the URL with its password.
            log.warn("cannot reach the database (SQLSTATE {}), so events will wait for it", e.getSQLState());
            return false;
        }
    }

    /**
     * Waits for the running handlers, commits the offsets, and leaves the group, all within
     * {@code spring.lifecycle.timeout-per-shutdown-phase}.
     */
    @Override
    public synchronized void stop() {
        // The groups stop side by side, so that each has the whole time.
        List<Thread> stopping = pollers.values().stream()
                .map(poller -> Poller.daemon("postrider-stop", () -> stopNow(poller))).toList();
        stopping.forEach(Thread::start);
        try {
            for (Thread thread : stopping) {
                thread.join();
            }
        } catch (InterruptedException e) {
            stopping.forEach(Thread::interrupt);
            Thread.currentThread().interrupt();
        } finally {
            whyNotRunning = "it has stopped";
            pollers = Map.of();
        }
    }

    private void stopNow(Poller poller) {
        try {
            poller.stop(shutdownTimeout);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    @Override
    public boolean isRunning() {
        return !pollers.isEmpty();
    }

    @Override
    public boolean isAutoStartup() {
        return listenerProperty("auto-startup", Boolean.class, true);
    }

    /** Boot's own class for these properties is in another package in each generation. */
    private <T> T listenerProperty(String name, Class<T> type, T fallback) {
        return Binder.get(context.getEnvironment()).bind("spring.kafka.listener." + name, type).orElse(fallback);
    }
}
