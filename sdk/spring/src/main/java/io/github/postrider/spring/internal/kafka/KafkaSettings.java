package io.github.postrider.spring.internal.kafka;

import io.github.postrider.spring.internal.base.GroupSettings;
import io.github.postrider.spring.internal.base.Libraries;
import java.time.Duration;
import java.util.Collection;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Stream;
import org.apache.kafka.clients.consumer.ConsumerConfig;
import org.apache.kafka.clients.producer.ProducerConfig;
import org.apache.kafka.common.config.ConfigException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.boot.context.properties.source.ConfigurationPropertyState;
import org.springframework.context.ApplicationContext;
import org.springframework.kafka.core.ConsumerFactory;
import org.springframework.kafka.core.KafkaAdmin;
import org.springframework.kafka.core.ProducerFactory;
import org.springframework.util.Assert;

/**
 * Copies the settings of the service's Kafka factories, and overrides those on which safety depends.
 *
 * <p>All three clients use the consumer's brokers, because that is where the dead letters belong. Boot gives a producer
 * or an admin client that nobody has configured the address localhost:9092.
 */
public record KafkaSettings(Map<String, Object> consumer, Map<String, Object> producer, Map<String, Object> admin,
        Duration maxPollInterval) {
    private static final String BROKERS = "bootstrap.servers";
    private static final String REQUEST_TIMEOUT = "request.timeout.ms";
    private static final String CALL_TIMEOUT = "default.api.timeout.ms";

    public static KafkaSettings of(ApplicationContext context, GroupSettings properties) {
        ConsumerFactory<?, ?> consumers = consumers(context);
        Assert.state(consumers != null, "postrider.group is set, but " + Libraries.NO_KAFKA);
        KafkaAdmin admins = context.getBeanProvider(KafkaAdmin.class).getIfUnique();

        Map<String, Object> base = new HashMap<>(consumers.getConfigurationProperties());
        if (!properties.isTopLevel()) { // Clients with one id would share their metrics.
            base.computeIfPresent("client.id", (key, id) -> id + "-" + properties.group());
        }
        // The service's other listeners share this setting, so it does not show what is meant for this consumer.
        String reset = String.valueOf(base.get("auto.offset.reset")).strip();
        Assert.state(properties.options().start() != null || !reset.matches("(?i)latest|by_duration.*"), () ->
                "spring.kafka.consumer.auto-offset-reset is " + reset + ", which the starter does not follow; set "
                        + properties.prefix() + "start=latest to skip a new group's history, or earliest to apply it");
        Map<String, Object> producing = producing(context, base);
        Map<String, Object> administering = admins == null ? Map.of() : admins.getConfigurationProperties();
        var consumer = consumer(copy(base, Map.of()), properties.group());
        var producer = producer(copy(base, producing));
        boolean adminIsSet = isSet(context, "properties") || isSet(context, "ssl") || isSet(context, "security");
        var admin = copy(base, adminIsSet || sharesBroker(base, administering) ? administering : Map.of());
        if (isSet(context, "bootstrap-servers") || isSet(context, "properties.bootstrap.servers")) {
            admin = copy(base, administering);
            admin.put(BROKERS, administering.getOrDefault(BROKERS, base.get(BROKERS)));
        }
        // Unlike a consumer, an admin client refuses a timeout for calls that is below the one for requests.
        if (admin.containsKey(CALL_TIMEOUT)) {
            admin.put(REQUEST_TIMEOUT,
                    Math.min(number(admin.get(CALL_TIMEOUT)), number(admin.getOrDefault(REQUEST_TIMEOUT, 30_000))));
        }
        try {
            // Making the clients would also resolve names and log in, which an outage can prevent.
            new ProducerConfig(producer);
            int interval = new ConsumerConfig(consumer).getInt(ConsumerConfig.MAX_POLL_INTERVAL_MS_CONFIG);
            return new KafkaSettings(consumer, producer, admin, Duration.ofMillis(interval));
        } catch (ConfigException e) {
            throw new IllegalStateException("Kafka's client refuses a setting; correct it in spring.kafka.*", e);
        }
    }

    /** Returns the consumer's settings with a limit on the records of one poll. */
    Map<String, Object> consumer(int records) {
        var config = new HashMap<>(consumer);
        config.merge("max.poll.records", records, (own, limit) -> Math.min(number(own), records));
        return config;
    }

    /** Returns the settings for asking about the consumer's topics and group, which its own account may do. */
    Map<String, Object> observer() {
        var config = new HashMap<>(consumer);
        config.computeIfPresent("client.id", (key, id) -> id + "-positions");
        config.put(REQUEST_TIMEOUT, 5_000);
        config.put(CALL_TIMEOUT, 15_000);
        return config;
    }

    private static int number(Object setting) {
        return Integer.parseInt(setting.toString().strip());
    }

    private static Map<String, Object> consumer(Map<String, Object> config, String group) {
        config.put("group.id", group);
        // The relay publishes in Kafka transactions, and the aborted ones must stay hidden.
        config.put("isolation.level", "read_committed");
        config.put("auto.offset.reset", "none");
        config.put("enable.auto.commit", false);
        config.put("allow.auto.create.topics", false);
        config.put("key.deserializer", ByteArrayDeserializer.class);
        config.put("value.deserializer", ByteArrayDeserializer.class);
        // A resumed partition is fetched only after the broker has answered for the idle ones.
        config.putIfAbsent("fetch.max.wait.ms", 100);
        // The client finds new partitions only when it refreshes its metadata.
        config.putIfAbsent("metadata.max.age.ms", 10_000);
        // The client's own default is to become the newer protocol.
        config.putIfAbsent("group.protocol", "classic");
        // Under the newer group protocol, the broker sets the timeout and the client refuses one.
        if (!"consumer".equalsIgnoreCase(String.valueOf(config.get("group.protocol")))
                && !config.containsKey("heartbeat.interval.ms")) {
            config.putIfAbsent("session.timeout.ms", 10_000);
        }
        return config;
    }

    private static Map<String, Object> producer(Map<String, Object> config) {
        // A dead letter is an exact copy, in the partition that its key hashes to.
        List.of("transactional.id", "transaction.two.phase.commit.enable", "interceptor.classes", "partitioner.class",
                "partitioner.ignore.keys").forEach(config::remove);
        // These mean nothing to a consumer, but can keep an idempotent producer from starting.
        List.of("retries", "max.in.flight.requests.per.connection", "delivery.timeout.ms").forEach(config::remove);
        // The original may have fitted only when compressed. This codec needs no native library.
        config.putIfAbsent("compression.type", "gzip");
        config.put("key.serializer", ByteArraySerializer.class);
        config.put("value.serializer", ByteArraySerializer.class);
        config.put("acks", "all");
        config.put("max.request.size", DeadLetters.MAX_BYTES);
        config.put("buffer.memory", DeadLetters.MAX_BYTES);
        config.put("max.block.ms", DeadLetters.WAIT_MILLIS);
        config.put("linger.ms", 0);
        return config;
    }

    /** Returns the client's own settings, or else the consumer's, in both cases with the consumer's brokers. */
    private static Map<String, Object> copy(Map<String, Object> consumer, Map<String, Object> own) {
        var config = new HashMap<>(consumer);
        if (!own.isEmpty()) {
            // What secures the consumer's connection also serves a client that has nothing of its own.
            config.keySet().removeIf(name -> !name.matches("(security|sasl|ssl)\\..*|.*SslBundle"));
            config.putAll(own);
            config.put(BROKERS, consumer.get(BROKERS));
        }
        // Two clients with the same id would compete for the names of their metrics.
        config.computeIfPresent("client.id", (key, id) -> id + "-postrider");
        return config;
    }

    private static boolean sharesBroker(Map<String, Object> one, Map<String, Object> other) {
        return !Collections.disjoint(brokers(one), brokers(other));
    }

    private static List<String> brokers(Map<String, Object> config) {
        Object value = config.getOrDefault(BROKERS, List.of());
        Stream<?> items = value instanceof Collection<?> list ? list.stream() : Stream.of(value);
        return items.flatMap(item -> Stream.of(item.toString().split(","))).map(String::strip).toList();
    }

    private static boolean isSet(ApplicationContext context, String adminProperty) {
        var name = ConfigurationPropertyName.of("spring.kafka.admin." + adminProperty);
        for (var source : ConfigurationPropertySources.get(context.getEnvironment())) {
            if (source.getConfigurationProperty(name) != null
                    || source.containsDescendantOf(name) == ConfigurationPropertyState.PRESENT) {
                return true;
            }
        }
        return false;
    }

    /** A service often has a factory for each type of value. Returns null if it has none. */
    private static ConsumerFactory<?, ?> consumers(ApplicationContext context) {
        var factories = context.getBeanProvider(ConsumerFactory.class);
        return factories.getIfUnique(() -> {
            List<ConsumerFactory<?, ?>> all = factories.orderedStream().<ConsumerFactory<?, ?>>map(it -> it).toList();
            Assert.state(all.stream().map(it -> Set.copyOf(brokers(it.getConfigurationProperties()))).distinct()
                    .count() < 2, () -> "the service's ConsumerFactory beans name different brokers, "
                            + List.of(context.getBeanNamesForType(ConsumerFactory.class))
                            + "; mark the one for the events' cluster as @Primary");
            return all.isEmpty() ? null : all.get(0);
        });
    }

    /** Returns the settings of a producer on the consumer's brokers, or none. */
    private static Map<String, Object> producing(ApplicationContext context, Map<String, Object> consumer) {
        var factories = context.getBeanProvider(ProducerFactory.class);
        return Stream.concat(Stream.ofNullable(factories.getIfUnique()), factories.orderedStream())
                .map(it -> ((ProducerFactory<?, ?>) it).getConfigurationProperties())
                .filter(it -> sharesBroker(consumer, it)).findFirst().orElse(Map.of());
    }
}
