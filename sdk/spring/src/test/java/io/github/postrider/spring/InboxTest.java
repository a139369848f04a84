package io.github.postrider.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.catchThrowable;
import static org.assertj.core.api.Assertions.catchThrowableOfType;
import static org.awaitility.Awaitility.await;

import io.github.postrider.spring.Service.Stack;
import io.github.postrider.spring.internal.backlog.Delivery;
import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.Failure.Kind;
import io.github.postrider.spring.internal.base.GroupOptions.OnFailure;
import io.github.postrider.spring.internal.base.Sql;
import io.github.postrider.spring.internal.base.transaction.TransactionManagers;
import io.github.postrider.spring.internal.inbox.Attempt;
import io.github.postrider.spring.internal.inbox.Attempt.Outcome;
import io.github.postrider.spring.internal.inbox.Groups;
import io.github.postrider.spring.internal.inbox.Inbox;
import io.github.postrider.spring.internal.inbox.InboxTable;
import java.sql.SQLException;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TimeZone;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.Timeout.ThreadMode;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.dao.DataAccessException;
import org.springframework.transaction.TransactionTimedOutException;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import shop.Account;
import shop.Accounts;
import shop.Listeners.BeforeCommit;

class InboxTest {
    private static final String STACKS = "io.github.postrider.spring.Service#stacks";

    private final Delivery event = Service.delivery("e1", "Scripted", "{}");
    private Service service;
    private Inbox inbox;

    static Stream<Stack> mySqlStacks() {
        return Service.stacks().filter(stack -> stack.database().isMySqlOrMariaDb());
    }

    static Stream<Stack> postgresStacks() {
        return Service.stacks().filter(stack -> stack.database() == Database.POSTGRES);
    }

    @ParameterizedTest
    @MethodSource(STACKS)
    void failedAttemptLeavesNothingAndTheNextAppliesOnce(Stack stack) {
        use(stack);
        assertThat(failure(() -> {
            effect("lost");
            throw new AssertionError("hush");
        }).kind).isEqualTo(Kind.RETRIABLE);
        assertNothingSaved();

        assertThat(apply(() -> {
            effect("kept");
            service.context().publishEvent(new BeforeCommit(() -> service.outbox().write("A", "1", "Next", Map.of())));
        })).isTrue();
        assertThat(applies(Service.delivery("e1", "Scripted", "{}"))).isFalse();
        assertThat(effects()).containsExactly("kept");
        assertThat(service.eventTypes()).containsExactly("Next");
    }

    @ParameterizedTest
    @MethodSource(STACKS)
    void constraintsAndBadValuesAreRetriedAndNeverQuoted(Stack stack) {
        use(stack);
        for (String sql : List.of("INSERT INTO effects (name) VALUES ('hush'), ('hush')",
                "INSERT INTO effects VALUES ('a', 'hush')", "INSERT INTO accounts VALUES ('hush', 'active', -1)",
                "INSERT INTO accounts VALUES ('hush', NULL, 0)", "INSERT INTO accounts VALUES ('a', 'b', 'hush')")) {
            Failure failure = failure(() -> service.jdbc().update(sql));
            assertThat(failure.kind).as(sql).isEqualTo(Kind.RETRIABLE);
            assertThat(failure.reason()).doesNotContain("hush").containsPattern("SQLSTATE 2|MySQL \\d");
            Failure copied = Failure.of(new PermanentException("own words: " + failure.getCause().getMessage(),
                    failure.getCause().getCause()));
            assertThat(copied.reason()).contains("own words: a database error").doesNotContain("hush");
        }
        String raise = stack.database() == Database.POSTGRES
                ? "DO 'BEGIN RAISE ''no''; END'" : "SIGNAL SQLSTATE '45000'";
        assertThat(failure(() -> service.jdbc().execute(raise)).kind).isEqualTo(Kind.RETRIABLE);
    }

    @ParameterizedTest
    @MethodSource("io.github.postrider.spring.Service#jpaStacks")
    void changeThatFailsOnlyInTheLastFlushIsClassified(Stack stack) {
        use(stack);
        Failure failure = failure(() -> service.bean(Accounts.class).save(new Account("hush")).points = -1);
        assertThat(failure.kind).isEqualTo(Kind.RETRIABLE);
        assertThat(failure.redacted(true) + failure.reason()).doesNotContain("hush");
        assertNothingSaved();

        assertThat(apply(() -> service.bean(Accounts.class).save(new Account("PostPersist")))).isTrue();
        assertThat(service.eventTypes()).containsExactly("active");
    }

    @ParameterizedTest
    @MethodSource("postgresStacks")
    void errorThatACallbackSwallowsBeforeTheCommitIsRetried(Stack stack) {
        use(stack);
        Runnable swallow = () -> assertThat(catchThrowable(() -> effect("a"))).isInstanceOf(DataAccessException.class);
        List<Runnable> places = List.of(swallow, () -> service.context().publishEvent(new BeforeCommit(swallow)),
                () -> TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                    @Override
                    public void beforeCompletion() {
                        effect("a"); // Spring itself swallows this exception.
                    }
                }));
        for (Runnable place : places) {
            assertThat(failure(() -> {
                effect("a");
                place.run();
            }).kind).isEqualTo(Kind.RETRIABLE);
            assertNothingSaved();
        }
    }

    @ParameterizedTest
    @MethodSource(STACKS)
    void hiddenRollbackOrTransactionExceptionIsRetried(Stack stack) {
        use(stack);
        Runnable timeOut = () -> {
            throw new TransactionTimedOutException("late");
        };
        List<Runnable> faults = List.of(() -> service.jdbc().execute("ROLLBACK"),
                () -> catchThrowable(() -> service.inTransaction(timeOut)),
                () -> service.context().publishEvent(new BeforeCommit(timeOut)),
                () -> service.context().publishEvent(
                        new BeforeCommit(() -> catchThrowable(() -> service.inTransaction(timeOut)))));
        for (Runnable fault : faults) {
            assertThat(failure(() -> {
                fault.run();
                effect("lost");
            }).kind).as("fault %d", faults.indexOf(fault)).isEqualTo(Kind.RETRIABLE);
            assertNothingSaved();
        }
    }

    /** The ROLLBACK stands for a deadlock that the handler catches before it repeats its statement. */
    @ParameterizedTest
    @MethodSource(STACKS)
    void rowOfAnotherMemberDoesNotPassForOurs(Stack stack) {
        use(stack);
        var other = new ArrayList<CompletableFuture<Boolean>>();
        Thread first = Thread.currentThread();
        Failure failure = failure(() -> {
            if (Thread.currentThread() != first) {
                effect("second");
                return;
            }
            other.add(CompletableFuture.supplyAsync(() -> applies(Service.delivery("e1", "Scripted", "{}"))));
            service.jdbc().execute("ROLLBACK");
            await().pollInterval(Duration.ofMillis(10)).until(other.get(0)::isDone);
            effect("first");
        });
        assertThat(failure.kind).isEqualTo(Kind.RETRIABLE);
        assertThat(other.get(0).join()).isTrue();
        assertThat(applies(event)).isFalse();
        assertThat(effects()).containsExactly("second");
    }

    @ParameterizedTest
    @MethodSource("mySqlStacks")
    void failureAfterAnImplicitCommitIsNeverADuplicate(Stack stack) {
        use(stack);
        Failure failure = failure(() -> {
            service.jdbc().execute("TRUNCATE TABLE staging");
            throw new IllegalStateException("timeout");
        });
        assertThat(failure.kind).isEqualTo(Kind.PERMANENT);
        assertThat(failure.reason()).contains("partly applied", "delete its row", "timeout");
        // A held event stays held, until the operator has deleted the row.
        assertThat(failure(() -> {}).getMessage()).contains("partly applied");
        // So does one whose process has died, and so has forgotten the attempt.
        use(service.outbox());
        assertThat(catchThrowable(() -> applies(Service.delivery("e1", "Scripted", "{}"))))
                .hasMessageContaining("partly applied");

        service.database().jdbc().update("DELETE FROM inbox_events");
        assertThat(apply(() -> {
            service.jdbc().execute("TRUNCATE TABLE staging");
            effect("kept");
        })).isTrue();
        assertThat(effects()).containsExactly("kept");
    }

    @ParameterizedTest
    @MethodSource("io.github.postrider.spring.Servers#databases")
    void rowHasTheDatabasesTimeEvenWithAnAddedIdColumn(Database database) {
        use(new Stack(database, false, true));
        assertThat(apply(() -> {})).isTrue();
        service.jdbc().execute("ALTER TABLE inbox_events ADD COLUMN added SERIAL");
        try {
            assertThat(applies(Service.delivery("e2", "Scripted", "{}"))).isTrue();
        } finally {
            service.jdbc().execute("ALTER TABLE inbox_events DROP COLUMN added");
        }
        String now = database == Database.POSTGRES ? "now()" : "UTC_TIMESTAMP(6)";
        assertThat(service.committed("SELECT event_id FROM inbox_events WHERE processed_at BETWEEN "
                + now + " - INTERVAL '1' MINUTE AND " + now)).containsExactlyInAnyOrder("e1", "e2");
    }

    @ParameterizedTest
    @MethodSource(STACKS)
    void failedCallbackAfterTheCommitLeavesTheEventApplied(Stack stack) {
        use(stack);
        assertThat(apply(() -> {
            effect("kept");
            TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                @Override
                public void afterCommit() {
                    throw new IllegalStateException();
                }
            });
        })).isTrue();
        assertThat(effects()).containsExactly("kept");
    }

    @ParameterizedTest
    @MethodSource("postgresStacks")
    void lostConnectionIsRecognizedEvenIfTheHandlerSwallowsIt(Stack stack) {
        use(stack);
        Runnable kill = () -> service.jdbc().execute("SELECT pg_terminate_backend(pg_backend_pid())");
        assertThat(failure(kill).kind).isEqualTo(Kind.DISCONNECTED);
        assertThat(failure(() -> catchThrowable(kill::run)).kind).isEqualTo(Kind.DISCONNECTED);
        assertThat(apply(() -> effect("kept"))).isTrue();
    }

    @Test
    void handlerThatOutlastsTheShutdownCannotCommitOrBecomeADeadLetter() {
        use(new Stack(Database.POSTGRES, false, true));
        assertThat(failure(() -> {
            effect("lost");
            inbox.close();
        }).kind).isEqualTo(Kind.UNAVAILABLE);
        assertThat(failure(() -> {
            throw new PermanentException("a bean has closed");
        }).kind).isEqualTo(Kind.UNAVAILABLE);
        assertNothingSaved();
    }

    @ParameterizedTest
    @MethodSource("mySqlStacks")
    void handlerSeesWhatWasCommittedWhileItWaitedForItsLock(Stack stack) {
        use(stack);
        Outbox unused = service.outbox().withTable("outbox_events");
        use(unused);
        var seen = new ArrayList<Integer>();
        service.bean(Service.Script.class).action = ignored -> {
            unused.write("A", "1", "Next", Map.of());
            service.database().jdbc().update("INSERT INTO effects (name) VALUES (?)", "another member " + seen.size());
            seen.add(service.jdbc().queryForObject("SELECT COUNT(*) FROM effects", Integer.class));
        };
        Delivery old = Service.delivery("old", "Scripted", "{}");
        old.record.headers().add("postrider_origin_time", Instant.now().minusSeconds(3600).toString().getBytes(UTF_8));
        List.of(event, old, Service.delivery("new", "Scripted", "{}"))
                .forEach(it -> new Attempt(inbox, it).apply());
        assertThat(seen).containsExactly(1, 2, 3);
    }

    @ParameterizedTest
    @MethodSource("io.github.postrider.spring.Servers#databases")
    @Tag("wide")
    @Timeout(value = 40, threadMode = ThreadMode.SEPARATE_THREAD)
    void waitForAnotherMembersRowEndsOnTheServer(Database database) throws SQLException {
        use(new Stack(database, false, true));
        boolean postgres = database == Database.POSTGRES;
        String setting = postgres ? "SHOW lock_timeout" : "SELECT @@innodb_lock_wait_timeout";
        var seen = new ArrayList<String>();
        service.bean(Service.Script.class).action =
                it -> seen.add(service.jdbc().queryForObject(setting, String.class));
        new Attempt(inbox, keyed("events", "e2", "b", 2)).park();
        List<Delivery> held = List.of(event, keyed("group.replay", "e2", "b", 2));
        try (var frozen = service.database().jdbc().getDataSource().getConnection()) {
            frozen.setAutoCommit(false);
            var sql = new Sql(frozen, database);
            sql.update("INSERT INTO inbox_events (consumer_group, event_id) VALUES ('group', 'e1')");
            sql.update("DELETE FROM inbox_parked WHERE consumer_group = 'group' AND event_id = 'e2'");
            for (Delivery delivery : held) {
                Failure failure = catchThrowableOfType(Failure.class, () -> new Attempt(inbox, delivery).apply());
                assertThat(failure).hasMessage("another member's open transaction holds its inbox row");
                assertThat(failure.kind).isEqualTo(Kind.UNAVAILABLE);
                assertThat(failure.isOutage()).isFalse();
            }
            if (postgres) {
                assertThat(service.committed("SELECT pid FROM pg_stat_activity "
                        + "WHERE datname = current_database() AND wait_event_type = 'Lock'")).isEmpty();
            }
            assertThat(applies(keyed("events", "e3", "c", 3))).isTrue();
            frozen.rollback();
        }
        assertThat(held).allMatch(this::applies);
        assertThat(seen).hasSize(3).containsOnly(service.committed(setting).get(0));
    }

    @ParameterizedTest
    @MethodSource("io.github.postrider.spring.Servers#databases")
    void horizonIsReadUnchangedInAnHourThatTheJvmsZoneLacks(Database database) throws SQLException {
        use(new Stack(database, false, true));
        TimeZone zone = TimeZone.getDefault();
        TimeZone.setDefault(TimeZone.getTimeZone("Europe/Berlin"));
        try (var connection = service.database().jdbc().getDataSource().getConnection()) {
            var sql = new Sql(connection, database);
            sql.update("INSERT INTO inbox_horizon (consumer_group, horizon) VALUES ('berlin', '2027-03-28 02:30:00.5"
                    + (database == Database.POSTGRES ? "Z')" : "')"));
            assertThat(new InboxTable(sql, "berlin", null).horizon()).isEqualTo("2027-03-28T02:30:00.5Z");
        } finally {
            TimeZone.setDefault(zone);
        }
    }

    @Test
    void payloadThatDoesNotFitFailsAtOnce() {
        use(new Stack(Database.POSTGRES, true, true));
        service.inTransaction(() -> service.openAccount("ada"));
        String good = "{\"account_id\":\"ada\",\"points\":1,\"added_later\":true}";
        for (String payload : List.of("", "null", "[]", "hush", good + good, good.replace("1", "1.5"),
                good.replace("1", "0"))) {
            Failure failure = catchThrowableOfType(Failure.class,
                    new Attempt(inbox, Service.delivery("e1", "Earned", payload))::apply);
            assertThat(failure.kind).as(payload).isEqualTo(Kind.UNDECODABLE);
            assertThat(failure.redacted(true)).doesNotContain("hush");
        }
        assertThat(applies(Service.delivery("e1", "Earned", good))).isTrue();
        assertThat(service.committed("SELECT points FROM accounts")).containsExactly("1");
    }

    @ParameterizedTest
    @MethodSource(STACKS)
    void parkedEventHoldsItsKeyUntilItsReplay(Stack stack) {
        use(stack);
        service.bean(Service.Script.class).action = it -> effect(it.id());
        assertThat(applies(keyed("events", "e0", "a", 0))).isTrue();
        new Attempt(inbox, keyed("events", "e1", "a", 1)).park();

        assertThat(new Attempt(inbox, keyed("events", "e0", "a", 0)).apply()).isEqualTo(Outcome.DUPLICATE);
        assertThat(new Attempt(inbox, keyed("events", "e1", "a", 1)).apply()).isEqualTo(Outcome.PARKED);
        assertThat(applies(keyed("events", "other", "b", 2))).isTrue();
        for (Delivery later : List.of(keyed("events", "e2", "a", 3), keyed("group.replay", "e2", "a", 3))) {
            assertThat(catchThrowableOfType(Failure.class, new Attempt(inbox, later)::apply).kind)
                    .isEqualTo(Kind.BEHIND);
            new Attempt(inbox, later).park();
        }

        assertThat(applies(keyed("group.replay", "e1", "a", 1))).isTrue();
        assertThat(applies(keyed("group.replay", "e2", "a", 3))).isTrue();
        // An older member leaves the row of an event that it has applied.
        new Attempt(inbox, keyed("events", "e2", "a", 3)).park();
        assertThat(applies(keyed("events", "e3", "a", 4))).isTrue();
        assertThat(service.committed("SELECT event_id FROM inbox_parked")).isEmpty();
        assertThat(effects()).containsExactlyInAnyOrder("e0", "other", "e1", "e2", "e3");
    }

    /** The topic has been recreated, or has grown, between the two. */
    @ParameterizedTest
    @MethodSource("io.github.postrider.spring.Servers#databases")
    void replaysFollowTheOrderOfParkingAndNotOfOffsets(Database database) {
        use(new Stack(database, false, true));
        service.bean(Service.Script.class).action = it -> {};
        new Attempt(inbox, keyed("events", "e1", "a", 5)).park();
        new Attempt(inbox, keyed("events", "e2", "a", 0)).park();
        assertThat(catchThrowable(() -> applies(keyed("group.replay", "e2", "a", 0)))).hasMessageContaining("parked");
        assertThat(applies(keyed("group.replay", "e1", "a", 5))).isTrue();
        assertThat(applies(keyed("group.replay", "e2", "a", 0))).isTrue();
    }

    private static Delivery keyed(String topic, String id, String key, int offset) {
        var record = new ConsumerRecord<>(topic, 0, offset, key.getBytes(UTF_8), "{}".getBytes(UTF_8));
        Map.of("event_id", id, "event_type", "Scripted", "postrider_dead_topic", "events")
                .forEach((name, value) -> record.headers().add(name, value.getBytes(UTF_8)));
        return new Delivery(record, "group.replay");
    }

    private void use(Stack stack) {
        service = Service.shared(stack);
        use(service.outbox());
    }

    private void use(Outbox outbox) {
        DataSource dataSource = service.bean(DataSource.class);
        var manager = TransactionManagers.of(dataSource, service.context());
        inbox = new Inbox(Service.properties(OnFailure.DEAD_LETTER), dataSource, manager,
                service.bean(Groups.class).topLevel(), database -> outbox.describe(dataSource, database));
    }

    private boolean applies(Delivery delivery) {
        return new Attempt(inbox, delivery).apply() == Outcome.APPLIED;
    }

    private boolean apply(Runnable handler) {
        service.bean(Service.Script.class).action = ignored -> handler.run();
        return applies(event);
    }

    private Failure failure(Runnable handler) {
        Failure failure = catchThrowableOfType(Failure.class, () -> apply(handler));
        assertThat(failure).as("the attempt's failure").isNotNull();
        return failure;
    }

    private void effect(String name) {
        service.jdbc().update("INSERT INTO effects (name) VALUES (?)", name);
    }

    private List<String> effects() {
        return service.committed("SELECT name FROM effects");
    }

    private void assertNothingSaved() {
        assertThat(service.committed("SELECT name FROM effects UNION ALL SELECT 'inbox' FROM inbox_events")).isEmpty();
    }
}
