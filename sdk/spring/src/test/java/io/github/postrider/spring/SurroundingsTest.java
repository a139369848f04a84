package io.github.postrider.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.postrider.spring.internal.position.Position;
import java.io.IOException;
import java.net.URI;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import javax.security.auth.callback.Callback;
import javax.security.auth.login.AppConfigurationEntry;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.RoundRobinAssignor;
import org.apache.kafka.common.security.auth.AuthenticateCallbackHandler;
import org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.boot.test.system.CapturedOutput;

/** Shutdowns, other clients, and settings that a service shares with its own use of Kafka. */
@Tag("wide")
class SurroundingsTest extends OnKafka {
    private static final String SHARED = "spring.kafka.properties.";

    /** Stands for a token service that is down. */
    public static class NoToken implements AuthenticateCallbackHandler {
        static final AtomicInteger CALLS = new AtomicInteger();

        @Override
        public void configure(Map<String, ?> configs, String mechanism, List<AppConfigurationEntry> entries) {}

        @Override
        public void handle(Callback[] callbacks) throws IOException {
            CALLS.incrementAndGet();
            throw new IOException("the token service is down");
        }

        @Override
        public void close() {}
    }

    private final Set<Thread> earlierThreads = Thread.getAllStackTraces().keySet();

    @Test
    void newPartitionIsFound() throws Exception {
        start(List.of());
        await(() -> committed(0) == 0);
        admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(3))).all().get();
        send(2, "new");
        await(() -> applied.contains("new"));
    }

    @Test
    @EnabledIfEnvironmentVariable(named = "POSTRIDER_TEST_TIER", matches = "full")
    void shutdownWaitsForAHandlerAsLongAsSpringDoes(CapturedOutput log) throws Exception {
        send(0, "stuck");
        start(List.of(), "spring.lifecycle.timeout-per-shutdown-phase=5m");
        await(() -> committed(0) == 0 && offset(0).metadata().contains("\"at\":"));
        CompletableFuture.delayedExecutor(22, TimeUnit.SECONDS).execute(released::countDown);
        consumer.stop();
        assertThat(committed(0)).isEqualTo(2);
        assertThat(log).doesNotContain("outlasted");
    }

    @Test
    void shortShutdownStillCommitsAndLeaves(CapturedOutput log) throws Exception {
        send(0, "good", "stuck");
        start(List.of(), "spring.lifecycle.timeout-per-shutdown-phase=6s");
        await(() -> offset(0) != null && offset(0).metadata().contains("\"at\":"));
        assertThat(CompletableFuture.runAsync(consumer::stop)).succeedsWithin(Duration.ofSeconds(9));
        assertThat(log).contains("outlasted the shutdown");
        assertThat(Position.isOwned(offset(0).metadata())).isFalse();
        assertThat(admin.describeConsumerGroups(List.of(topic)).all().get().get(topic).members()).isEmpty();
    }

    @ParameterizedTest
    @ValueSource(strings = {"classic", "consumer"})
    void shutdownEndsAndReleasesEveryClientWhileKafkaHangs(String protocol, CapturedOutput log) throws Exception {
        var broker = admin.describeCluster().nodes().get().iterator().next();
        try (var proxy = new TcpProxy(URI.create("kafka://" + broker.host() + ":" + broker.port()))) {
            send(0, "hush");
            start(List.of(), "spring.kafka.bootstrap-servers=" + proxy.address(),
                    "spring.kafka.consumer.properties.group.protocol=" + protocol,
                    "spring.lifecycle.timeout-per-shutdown-phase=9s");
            await(() -> committed(0) == 2);
            proxy.freeze();
            assertThat(CompletableFuture.runAsync(consumer::stop)).succeedsWithin(Duration.ofSeconds(9));
            assertThat(log).contains("cannot commit offsets");
            await(() -> newThreads().isEmpty());
        }
    }

    @Test
    void serviceStartsWithoutATokenAndItsTriesLeaveNoClient() {
        start(List.of(), SHARED + "security.protocol=SASL_PLAINTEXT", SHARED + "sasl.mechanism=OAUTHBEARER",
                SHARED + "sasl.jaas.config=" + OAuthBearerLoginModule.class.getName() + " required;",
                SHARED + "sasl.login.callback.handler.class=" + NoToken.class.getName());
        await(() -> NoToken.CALLS.get() >= 2);
        assertThat(consumer.status().running()).isFalse();
        assertThat(error()).containsIgnoringCase("login");
        assertThat(newThreads()).allMatch(name -> name.startsWith("postrider-"));
    }

    @Test
    void fencedStaticMemberComesBack(CapturedOutput log) {
        start(List.of(), "spring.kafka.consumer.properties.group.instance.id=a");
        await(() -> committed(0) == 0);
        try (var twin = otherMember(Map.of("group.instance.id", "a"))) {
            await(() -> twin.poll(Duration.ofMillis(100)).isEmpty() && !twin.assignment().isEmpty());
        }
        send(0, "afterwards");
        await(() -> applied.contains("afterwards") && log.toString().contains("its own group.instance.id"));
        await(() -> consumer.status().error() == null);
    }

    @Test
    void assignorThatTheGroupLacksIsNamed() {
        try (var other = otherMember(Map.of())) {
            await(() -> other.poll(Duration.ofMillis(100)).isEmpty() && !other.assignment().isEmpty());
            start(List.of(), SHARED + "partition.assignment.strategy=" + RoundRobinAssignor.class.getName());
            await(() -> error().contains("partition.assignment.strategy"));
        }
    }

    @Test
    void settingsThatAPlainConsumerAcceptsWork(CapturedOutput log) {
        send(0, "good", "hush");
        start(List.of(), SHARED + "acks=1", SHARED + "retries=0", SHARED + "enable.idempotence=true",
                SHARED + "max.in.flight.requests.per.connection=10", SHARED + "transactional.id=shop",
                SHARED + "delivery.timeout.ms=1000", SHARED + "heartbeat.interval.ms=15000",
                SHARED + "default.api.timeout.ms=20000", SHARED + "max.poll.records=500");
        await(() -> committed(0) == 3);
        assertThat(applied).containsExactly("good");
        assertThat(log).contains("is a dead letter");
    }

    private KafkaConsumer<String, String> otherMember(Map<String, Object> settings) {
        var all = new HashMap<>(settings);
        all.putAll(Map.of("bootstrap.servers", brokers, "group.id", topic, "enable.auto.commit", false));
        var member = new KafkaConsumer<>(all, new StringDeserializer(), new StringDeserializer());
        member.subscribe(List.of(topic));
        return member;
    }

    /** Leaves out the threads of the test's own admin client. */
    private List<String> newThreads() {
        return Thread.getAllStackTraces().keySet().stream().filter(it -> !earlierThreads.contains(it))
                .map(Thread::getName).filter(name -> name.matches("(postrider|kafka|consumer).*"))
                .filter(name -> !name.endsWith("| test")).toList();
    }
}
