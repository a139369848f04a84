package io.github.postrider.spring.internal.kafka;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.postrider.spring.OnKafka;
import io.github.postrider.spring.PostriderConsumer.Deleted;
import io.github.postrider.spring.Servers;
import io.github.postrider.spring.Service.Script;
import io.github.postrider.spring.Service.Stack;
import io.github.postrider.spring.TcpProxy;
import io.github.postrider.spring.internal.backlog.Backlog;
import io.github.postrider.spring.internal.backlog.Policy;
import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.Sql;
import io.github.postrider.spring.internal.base.tracing.Tracing;
import io.github.postrider.spring.internal.inbox.Groups;
import io.github.postrider.spring.internal.inbox.ParkedTable;
import io.github.postrider.spring.internal.inbox.Shares;
import io.github.postrider.spring.internal.position.Position;
import io.github.postrider.spring.internal.position.ServerWatch;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.ReentrantLock;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.aopalliance.intercept.MethodInterceptor;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.consumer.OffsetCommitCallback;
import org.apache.kafka.common.errors.OffsetMetadataTooLarge;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.EnabledIfEnvironmentVariable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.MethodSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.boot.test.system.CapturedOutput;

/** The positions on real servers. Each call of send ends with a marker, which takes an offset. */
class PositionsTest extends OnKafka {
    private static final String FIRST = " WHERE record_key LIKE '%:0'";
    // The pool hands out a connection without a check if it was used this recently.
    private static final String UNCHECKED_FOR = "com.zaxxer.hikari.aliveBypassWindowMs";

    static Stream<Stack> unusualPools() {
        return Servers.databases().map(database -> new Stack(database, false, false));
    }

    @Test
    void restoredDatabaseCatchesUpAtItsNextStart(CapturedOutput log) throws Exception {
        send(0, "a", "b");
        start(List.of());
        await(() -> applied.size() == 2);
        consumer.stop();
        assertThat(row()).isGreaterThanOrEqualTo(2).isEqualTo(committed(0));

        restoreTo(1, "b");
        consumer.start();
        await(() -> applied.size() == 3);
        assertThat(applied).containsExactly("a", "b", "b");
        assertThat(log).containsOnlyOnce(topic + "-0 goes back from offset").doesNotContain("did not hand");
    }

    @ParameterizedTest
    @MethodSource("unusualPools")
    @Tag("wide")
    void runningConsumerNoticesARestoreButNotEmptiedTables(Stack stack) {
        send(0, "a", "b");
        start(stack, List.of(), "spring.datasource.hikari.maximum-pool-size=1",
                "spring.datasource.hikari.transaction-isolation=TRANSACTION_SERIALIZABLE");
        await(() -> committed(0) == 3);
        restoreTo(1, "b");
        await(() -> applied.size() == 3 && row() == 3);

        Stream.of("inbox_events", "inbox_watermarks").forEach(table -> execute("DELETE FROM " + table));
        send(0, "c");
        await(() -> committed(0) == 5 && row() == 5);
        consumer.stop();
        execute("DELETE FROM inbox_watermarks");
        send(0, "d");
        consumer.start();
        await(() -> committed(0) == 7);
        assertThat(applied).containsExactly("a", "b", "b", "c", "d");
    }

    @ParameterizedTest
    @MethodSource("unusualPools")
    @EnabledIfEnvironmentVariable(named = "POSTRIDER_TEST_TIER", matches = "full")
    void lockedRowDelaysOnlyTheCommit(Stack stack, CapturedOutput log) throws Exception {
        send(1, "postponed");
        start(stack, List.of());
        await(() -> committed(0) == 0 && consumer.status().waiting().size() == 1);
        try (var other = service.database().jdbc().getDataSource().getConnection()) {
            other.setAutoCommit(false);
            new Sql(other, stack.database()).update("UPDATE inbox_watermarks SET version = version");
            send(0, "a");
            await(() -> error().contains("cannot use the inbox"));
            send(0, "b");
            await(() -> applied.contains("b"));
            assertThat(committed(0)).isZero();
            other.rollback();
        }
        await(() -> committed(0) == 4 && consumer.status().error() == null);
        assertThat(log).containsOnlyOnce("waits at its handler's request").doesNotContain("start again");
    }

    /** With the longer timeout, the pool hides the outage. */
    @ParameterizedTest
    @ValueSource(ints = {250, 30_000})
    @EnabledIfEnvironmentVariable(named = "POSTRIDER_TEST_TIER", matches = "full")
    void restoreDuringAnOutageKeepsTheOrder(int poolTimeout) throws Exception {
        System.setProperty(UNCHECKED_FOR, "0");
        try (var proxy = new TcpProxy(Database.POSTGRES)) {
            send(0, "a", "b");
            start(List.of(), Servers.urlThrough(proxy, Database.POSTGRES),
                    "spring.datasource.hikari.connection-timeout=" + poolTimeout);
            await(() -> committed(0) == 3);
            proxy.cut();
            restoreTo(1, "b");
            send(0, "c");
            await(() -> offset(0).metadata().contains("\"kind\":"));
            assertThat(Position.Mark.of(offset(0).metadata(), 3, "")).isEqualTo(Position.Mark.SAVED);
            assertThat(consumer.status().waiting()).hasSize(1);

            proxy.restore();
            await(() -> committed(0) == 5 && consumer.status().error() == null);
            assertThat(applied).containsExactly("a", "b", "b", "c");
        } finally {
            System.clearProperty(UNCHECKED_FOR);
        }
    }

    /** The lost event has stepped around a waiting one, so no row shows its loss. */
    @Test
    @Tag("wide")
    void effectThatAFailoverHasLostIsAppliedAgain() throws Exception {
        try (var proxy = new TcpProxy(Database.POSTGRES)) {
            start(List.of(), Servers.urlThrough(proxy, Database.POSTGRES),
                    "spring.datasource.hikari.connection-timeout=250");
            send(0, "postponed");
            sendWithKey(0, "other", "b");
            await(() -> applied.contains("b"));
            proxy.cut();
            await(() -> error().contains("database") || error().contains("inbox"));
            restoreTo(0, "b");
            proxy.restore();
            await(() -> applied.equals(List.of("b", "b")));
        }
    }

    @Test
    @Tag("wide")
    void handlerThatKeepsLosingItsConnectionStillBecomesADeadLetter(CapturedOutput log) {
        start(List.of(), "postrider.retry-for=3s");
        service.bean(Script.class).action =
                event -> service.jdbc().execute("SELECT pg_terminate_backend(pg_backend_pid())");
        send(0, "a");
        await(() -> committed(0) == 2);
        assertThat(log).contains("is a dead letter").doesNotContain("start again");
    }

    @ParameterizedTest
    @ValueSource(strings = {"classic", "consumer"})
    @Tag("wide")
    void gapStopsOnlyItsPartitionUntilItIsAccepted(String protocol, CapturedOutput log) throws Exception {
        send(0, "first");
        send(1, "other");
        start(List.of(), "spring.kafka.consumer.properties.group.protocol=" + protocol);
        await(() -> committed(0) == 2 && committed(1) == 2);
        consumer.stop();
        send(0, "a", "b", "c");
        deleteBefore(0, 4);
        deleteBefore(1, 2);
        admin.deleteConsumerGroups(List.of(topic)).all().get(); // The offsets have expired too.

        consumer.start();
        send(1, "goes on");
        await(() -> committed(1) == 4);
        assertThat(error()).contains("2 to 3 of " + topic + "-0", "postrider inbox resume --group " + topic);
        assertThat(consumer.status().deleted()).containsExactly(new Deleted(topic, 0, 2, 3));
        assertThat(committed(0)).isEqualTo(-1);
        assertThat(log).containsOnlyOnce("Kafka deleted the offsets");

        execute("UPDATE inbox_watermarks SET version = 4" + FIRST);
        await(() -> committed(0) == 6);
        assertThat(applied).containsExactlyInAnyOrder("first", "other", "goes on", "c");
        assertThat(consumer.status().error()).isNull();
    }

    @Test
    @Tag("wide")
    void runningMemberStopsOnlyForRecordsThatItHasNotRead() throws Exception {
        start(List.of());
        send(0, "stuck", "read");
        await(() -> offset(0) != null && offset(0).metadata().contains("\"at\":"));
        deleteBefore(0, 3);
        // These exceed what the consumer fetches ahead.
        send(0, Stream.iterate(0, i -> i + 1).limit(40).map(i -> i + " ".repeat(500_000)).toArray(String[]::new));
        assertThat(consumer.status().deleted()).isEmpty();
        deleteBefore(0, 42);

        released.countDown();
        await(() -> error().contains(" to 41 of " + topic + "-0"));
        long first = consumer.status().deleted().get(0).firstOffset();
        await(() -> row() == first);
        assertThat(applied).hasSize((int) first - 1);
        execute("UPDATE inbox_watermarks SET version = 42" + FIRST);
        await(() -> committed(0) == 44);
        assertThat(applied).hasSize((int) first);
    }

    @Test
    @Tag("wide")
    void operatorCanSkipAndRewind(CapturedOutput log) throws Exception {
        send(0, "a");
        start(List.of());
        await(() -> committed(0) == 2);
        consumer.stop();
        send(0, "skipped", "b");
        resetOffset(0, 3);
        consumer.start();
        await(() -> committed(0) == 5);
        assertThat(applied).containsExactly("a", "b");
        assertThat(log).contains(topic + "-0 was moved, so this database will never get the offsets 2 to 2");

        consumer.stop();
        resetOffset(0, 0);
        consumer.start();
        await(() -> committed(0) == 5);
        assertThat(applied).containsExactly("a", "b", "skipped");
        assertThat(log).doesNotContain("goes back", "recreated").containsOnlyOnce("-0 was moved");
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    @Tag("wide")
    void recreatedTopicIsReadFromItsStart(boolean continueOnLoss, CapturedOutput log) throws Exception {
        send(0, "a", "b");
        start(List.of(), "postrider.continue-on-loss=" + continueOnLoss);
        await(() -> committed(0) == 3);
        admin.deleteTopics(List.of(topic)).all().get();
        admin.createTopics(List.of(new NewTopic(topic, 2, (short) 1))).all().get();
        send(0, "1", "2", "3", "4", "5", "6");
        await(() -> applied.size() == 8 && committed(0) == 7);
        assertThat(applied).doesNotHaveDuplicates();
        assertThat(log.getAll().contains("-0 was recreated; this database had reached offset 3"))
                .isEqualTo(!continueOnLoss);
        assertThat(consumer.status().deleted()).isEmpty();
    }

    /** A broker's limit cannot be changed while it runs, so a proxy of the client plays it. */
    @ParameterizedTest
    @CsvSource({"200, dead_letter_topic", "120, position", "20, ''"})
    @Tag("wide")
    void markIsTheLastThingDroppedFromMetadataThatIsTooLong(int limit, String kept) throws Exception {
        send(0, "a");
        start(List.of());
        await(() -> committed(0) == 2);
        consumer.stop();
        send(0, "unhandled");
        var properties = service.bean(Groups.class).topLevel().settings;
        var kafka = KafkaSettings.of(service.context(), properties);
        var refused = new AtomicInteger();
        Consumer<byte[], byte[]> client = refusing(new KafkaConsumer<>(kafka.consumer()), limit, refused);
        var backlog = new Backlog(new Policy(properties, System::nanoTime), 1, () -> {}, System::nanoTime);
        var fetcher = new Fetcher(client, properties.replayTopic(), backlog, Shares.BYTES);
        var parked = new ParkedTable(topic, properties.options().onFailure(), null);
        resetOffset(0, 1);
        try (var logs = new Logs(Admin.create(kafka.observer()), topic);
                var checkpoint = checkpoint(service.bean(DataSource.class));
                var member = new Member(client, properties, backlog, parked, fetcher,
                        new Assignments(properties, fetcher, backlog, parked, logs, checkpoint, new Gaps(topic)),
                        Duration.ofDays(1), new Latest(0))) {
            await(() -> {
                member.step();
                return refused.get() > 0 && committed(0) == 2;
            });
        }
        assertThat(offset(0).metadata()).contains(kept).hasSizeLessThanOrEqualTo(limit);
    }

    /** The wait can outlast a failover, of which a partition that has been given up would not hear. */
    @ParameterizedTest
    @CsvSource({"false, 2", "true, 1"})
    @Tag("wide")
    void roundThatWaitedForItsConnectionSavesOnlyWhatIsStillOwned(boolean lost, long saved) throws Exception {
        send(0, "a");
        start(List.of());
        await(() -> committed(0) == 2);
        consumer.stop();
        execute("UPDATE inbox_watermarks SET version = 1" + FIRST); // Only the marker is left to finish.
        var gate = new ReentrantLock();
        var proxies = new ProxyFactory(DataSource.class, (MethodInterceptor) call -> {
            gate.lock();
            gate.unlock();
            return service.bean(DataSource.class).getConnection();
        });
        var properties = service.bean(Groups.class).topLevel().settings;
        var kafka = KafkaSettings.of(service.context(), properties);
        var client = new KafkaConsumer<byte[], byte[]>(kafka.consumer());
        var backlog = new Backlog(new Policy(properties, System::nanoTime), 1, () -> {}, System::nanoTime);
        var fetcher = new Fetcher(client, properties.replayTopic(), backlog, Shares.BYTES);
        var parked = new ParkedTable(topic, properties.options().onFailure(), null);
        try (var logs = new Logs(Admin.create(kafka.observer()), topic);
                var checkpoint = checkpoint((DataSource) proxies.getProxy())) {
            var assignments = new Assignments(properties, fetcher, backlog, parked, logs, checkpoint, new Gaps(topic));
            try (var member = new Member(client, properties, backlog, parked, fetcher, assignments, Duration.ofDays(1),
                    new Latest(0))) {
                await(() -> {
                    member.step();
                    return assignments.assignment(partition(0)) != null && assignments.mayFetch(partition(0))
                            && fetcher.finished(partition(0)) == 2;
                });
                checkpoint.checkGrants().join(); // It runs after any round that has begun.
                gate.lock();
                assignments.lastRound(List.of(partition(0)), Duration.ofMillis(100));
                if (lost) {
                    member.onPartitionsLost(List.of(partition(0)));
                }
                gate.unlock();
                checkpoint.checkGrants().join();
                assertThat(row()).isEqualTo(saved);
            }
        }
    }

    @SuppressWarnings("unchecked")
    private static Consumer<byte[], byte[]> refusing(Consumer<byte[], byte[]> real, int limit, AtomicInteger refused) {
        var proxies = new ProxyFactory(real);
        proxies.addAdvice((MethodInterceptor) call -> {
            if (call.getMethod().getName().equals("commitAsync") && ((Map<?, OffsetAndMetadata>) call.getArguments()[0])
                    .values().stream().anyMatch(offset -> offset.metadata().length() > limit)) {
                refused.incrementAndGet();
                ((OffsetCommitCallback) call.getArguments()[1]).onComplete(Map.of(), new OffsetMetadataTooLarge());
                return null;
            }
            return call.proceed();
        });
        return (Consumer<byte[], byte[]>) proxies.getProxy();
    }

    private Checkpoint checkpoint(DataSource dataSource) {
        return new Checkpoint(dataSource, service.bean(Groups.class).topLevel().settings, service.bean(Tracing.class),
                new ServerWatch());
    }

    private void restoreTo(long row, String lost) {
        execute("DELETE FROM inbox_events WHERE event_id = 'id" + lost.hashCode() + "'");
        execute("UPDATE inbox_watermarks SET version = " + row + FIRST);
    }

    private long row() {
        return service.committed("SELECT version FROM inbox_watermarks" + FIRST).stream()
                .mapToLong(Long::parseLong).findFirst().orElse(Position.NONE);
    }

    private void execute(String statement) {
        service.database().jdbc().execute(statement);
    }

    private void deleteBefore(int partition, long offset) throws Exception {
        admin.deleteRecords(Map.of(partition(partition), RecordsToDelete.beforeOffset(offset))).all().get();
    }
}
