package example.postrider;

import static java.util.concurrent.TimeUnit.SECONDS;

import java.time.Duration;
import java.util.Objects;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.stream.Stream;
import org.apache.kafka.common.errors.RetriableException;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.context.SmartLifecycle;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;
import org.springframework.kafka.listener.ConcurrentMessageListenerContainer;
import org.springframework.kafka.listener.ContainerProperties;

/** Runs the listener container. It starts in the background, so that the service starts while Kafka is down. */
final class EventConsumer implements SmartLifecycle, AutoCloseable {
    private static final Logger log = LoggerFactory.getLogger(EventConsumer.class);

    private final PostriderProperties properties;
    private final KafkaSettings kafka;
    private final DeadLetters deadLetters;
    private final ConcurrentMessageListenerContainer<byte[], byte[]> container;
    private volatile boolean topicsExist;
    private ScheduledExecutorService starter;
    private boolean containerStarted;

    EventConsumer(PostriderProperties properties, KafkaSettings kafka, Inbox inbox, Handlers handlers) {
        this.properties = properties;
        this.kafka = kafka;
        deadLetters = new DeadLetters(properties, kafka);
        var retries = new PartitionRetries();

        var topics = Stream.concat(properties.topics().stream(), Stream.of(properties.replayTopic()));
        var options = new ContainerProperties(topics.toArray(String[]::new));
        options.setGroupId(properties.group());
        options.setMessageListener(
                new InboxListener(properties, inbox, handlers, retries, deadLetters, () -> topicsExist = false));
        // Finished records are committed once for each poll. After a crash, the inbox skips those that come again.
        options.setAckMode(ContainerProperties.AckMode.BATCH);
        options.setStopImmediate(true);
        // A paused partition is resumed between polls, so they must be short.
        options.setPollTimeout(100);
        // Without this, one authentication or authorization error would stop the container for good.
        options.setAuthExceptionRetryInterval(Duration.ofSeconds(5));

        container = new ConcurrentMessageListenerContainer<>(
                new DefaultKafkaConsumerFactory<byte[], byte[]>(kafka.consumer()), options);
        container.setBeanName("postrider");
        container.setConcurrency(Objects.requireNonNullElse(kafka.properties().getListener().getConcurrency(), 1));
        container.setCommonErrorHandler(retries);
        container.setRecordInterceptor(retries);
    }

    @Override
    public synchronized void start() {
        containerStarted = false;
        starter = Executors.newSingleThreadScheduledExecutor(task -> new Thread(task, "postrider-start"));
        starter.scheduleWithFixedDelay(this::connect, 0, 5, SECONDS);
    }

    private void connect() {
        try {
            if (topicsExist || createTopics()) {
                startContainer();
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        } catch (RuntimeException e) {
            log.error("cannot start the consumer, retrying: {}; check spring.kafka.*",
                    NestedExceptionUtils.getMostSpecificCause(e).toString());
        }
    }

    /** Returns whether Kafka has answered. If it refuses a topic, good events can still be applied. */
    private boolean createTopics() throws InterruptedException {
        try {
            Topics.createMissing(properties, kafka);
            topicsExist = true;
            return true;
        } catch (ExecutionException e) {
            log.warn("cannot find or create the topics, retrying: {}; check spring.kafka.*, or create {} and {}",
                    e.getCause(), properties.deadTopic(), properties.replayTopic());
            return !(e.getCause() instanceof RetriableException);
        }
    }

    private synchronized void startContainer() {
        if (isRunning() && !containerStarted) {
            // After a failed start, the container counts as running until it is stopped.
            container.stop();
            container.start();
            containerStarted = true;
        }
    }

    /** The container finishes the current record, commits, and leaves the group. */
    @Override
    public synchronized void stop(Runnable stopped) {
        starter.shutdownNow();
        container.stop(stopped);
    }

    @Override
    public synchronized void stop() {
        starter.shutdownNow();
        container.stop();
    }

    @Override
    public void close() {
        deadLetters.close();
    }

    @Override
    public synchronized boolean isRunning() {
        return starter != null && !starter.isShutdown();
    }

    @Override
    public boolean isAutoStartup() {
        return kafka.properties().getListener().isAutoStartup();
    }
}
