package io.github.postrider.spring;

import java.sql.SQLException;
import java.time.Duration;
import java.util.List;
import javax.sql.DataSource;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.context.ApplicationContext;
import org.springframework.context.SmartLifecycle;
import org.springframework.util.Assert;

/**
 * Reads {@code postrider.topics}, and applies each event once through its handler. It starts and stops with the
 * application. A set-up that can never work fails the start, but an outage of Kafka or the database does not.
 */
public final class PostriderConsumer implements SmartLifecycle {
    /**
     * What the consumer is doing. Keep it out of readiness probes, or an outage of Kafka takes your service down too.
     *
     * @param running whether it has started, and has subscribed to its topics
     * @param error why it is not running, cannot reach Kafka or the database, or has stopped a partition, or null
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

    static final String NO_KAFKA = "the service has no Kafka consumer factory; "
            + "add spring-kafka on Boot 3, or spring-boot-starter-kafka on Boot 4";
    private static final Logger log = LoggerFactory.getLogger(PostriderConsumer.class);

    private final PostriderProperties properties;
    private final Handlers handlers;
    private final Tracing tracing;
    private final ApplicationContext context;
    private Metrics metrics;
    private Duration shutdownTimeout;
    private volatile Poller poller;
    private volatile String whyNotRunning = "it has not been started";

    PostriderConsumer(PostriderProperties properties, Handlers handlers, Tracing tracing, ApplicationContext context) {
        this.properties = properties;
        this.handlers = handlers;
        this.tracing = tracing;
        this.context = context;
    }

    /** Returns the state of this replica's consumer, without asking Kafka or the database. */
    public Status status() {
        Poller current = poller;
        return current != null ? current.status() : new Status(false, whyNotRunning, List.of(), List.of());
    }

    @Override
    public synchronized void start() {
        if (poller != null) {
            return;
        }
        if (properties.group() == null && handlers.types().isEmpty()) {
            whyNotRunning = "postrider.group is not set";
            return;
        }
        DataSource dataSource = context.getBeanProvider(DataSource.class).getIfUnique();
        Assert.state(dataSource != null, "the inbox needs a DataSource; declare one, or mark one as @Primary");
        // A test would otherwise take the events of the group that the developer's running service is in.
        if (isH2(dataSource)) {
            whyNotRunning = "the database is H2, which is only for tests";
            log.info("the consumer does not start, because {}; TestEvents delivers to the handlers", whyNotRunning);
            return;
        }
        Assert.state(properties.group() != null,
                () -> handlers.types() + " have handlers but no consumer; set postrider.group and postrider.topics");
        Assert.state(Libraries.KAFKA, "postrider.group is set, but " + NO_KAFKA);
        OtherListeners.requireApart(context, properties);
        int concurrency = listenerProperty("concurrency", Integer.class, 1);
        Assert.state(concurrency > 0, "spring.kafka.listener.concurrency must be at least 1");
        var inbox = new Inbox(properties, dataSource, TransactionManagers.of(dataSource, context), handlers,
                context.getBeanProvider(Outbox.class).stream().toList());
        var kafka = KafkaSettings.of(context, properties);
        handlers.useKeys(properties.keyFile());
        shutdownTimeout = Binder.get(context.getEnvironment())
                .bind("spring.lifecycle.timeout-per-shutdown-phase", Duration.class).orElse(Duration.ofSeconds(30));
        if (metrics == null) {
            metrics = Libraries.MICROMETER ? MicrometerMetrics.of(context, properties.group()) : new Metrics();
        }
        poller = new Poller(properties, kafka, inbox, new Rounds(dataSource, properties), metrics,
                new Latest(context.getStartupDate()), concurrency,
                backlog -> new Worker(properties, backlog, inbox, tracing, metrics, context));
    }

    /** It throws for an unsupported database. One that is down is not H2. */
    private static boolean isH2(DataSource dataSource) {
        try (var connection = dataSource.getConnection()) {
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
        try {
            if (poller != null) {
                poller.stop(shutdownTimeout);
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        } finally {
            whyNotRunning = "it has stopped";
            poller = null;
        }
    }

    @Override
    public boolean isRunning() {
        return poller != null;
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
