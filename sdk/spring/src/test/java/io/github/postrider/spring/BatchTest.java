package io.github.postrider.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.catchThrowable;

import io.github.postrider.spring.Service.Stack;
import io.github.postrider.spring.internal.backlog.Backlog;
import io.github.postrider.spring.internal.backlog.Delivery;
import io.github.postrider.spring.internal.backlog.Policy;
import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.GroupOptions;
import io.github.postrider.spring.internal.base.GroupOptions.OnFailure;
import io.github.postrider.spring.internal.base.GroupSettings;
import io.github.postrider.spring.internal.base.InboxSchema;
import io.github.postrider.spring.internal.base.tracing.Tracing;
import io.github.postrider.spring.internal.base.transaction.TransactionManagers;
import io.github.postrider.spring.internal.inbox.Attempt;
import io.github.postrider.spring.internal.inbox.Batches;
import io.github.postrider.spring.internal.inbox.Groups;
import io.github.postrider.spring.internal.inbox.Handlers;
import io.github.postrider.spring.internal.inbox.Inbox;
import io.github.postrider.spring.internal.inbox.Metrics;
import io.github.postrider.spring.internal.inbox.ParkedTable;
import io.github.postrider.spring.internal.inbox.Worker;
import io.github.postrider.spring.internal.outbox.FollowUps;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Set;
import java.util.function.Consumer;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.hibernate.Session;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.slf4j.MDC;
import org.springframework.context.i18n.LocaleContextHolder;
import org.springframework.orm.jpa.EntityManagerFactoryUtils;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import shop.Account;
import shop.Accounts;
import shop.Listeners.BeforeCommit;

/** Runs a worker on a backlog in which time stands still. An event's key is its id without the last character. */
class BatchTest {
    private static final String STACKS = "stacks";

    private final List<String> calls = new ArrayList<>();
    private final Map<String, Delivery> deliveries = new HashMap<>();
    private Service service;
    private Backlog backlog;
    private Worker worker;
    private long offset;
    private long now;

    static Stream<Stack> stacks() {
        return Service.stacks().filter(stack -> stack.autoCommit() && stack.database() != Database.H2);
    }

    static Stream<Stack> jpaStacks() {
        return stacks().filter(Stack::jpa);
    }

    @ParameterizedTest
    @MethodSource(STACKS)
    void eventsShareATransactionInTheirOrder(Stack stack) {
        use(stack, id -> assertThat(effects()).isEmpty());
        add("Scripted", "a1", "b1");
        add("Ignored", "c1");
        apply("a2");
        assertThat(calls).containsExactly("a1", "b1", "a2").containsExactlyInAnyOrderElementsOf(effects());
        assertThat(service.committed("SELECT event_id FROM inbox_events")).hasSize(3);
        assertThat(service.committed("SELECT event_id FROM inbox_parked")).isEmpty();
        assertThat(backlog.snapshots()).isEmpty();
    }

    @ParameterizedTest
    @MethodSource(STACKS)
    void failureHoldsOnlyItsKeyUsesNoAttemptAndRepeatsAHandlerOnce(Stack stack) {
        use(stack, only("b1", BatchTest::fail));
        apply("a1", "b1", "a2", "b2", "c1");
        assertThat(calls).containsExactly("a1", "b1", "a1", "b1", "a2", "c1");
        assertThat(effects()).containsExactly("a1", "a2", "c1");
        assertThat(deliveries.get("b1").attempts).isOne();
        assertThat(backlog.oldest(deliveries.get("b1").partition)).isSameAs(deliveries.get("b1"));
    }

    @ParameterizedTest
    @MethodSource(STACKS)
    void duplicatesParkedKeysAndUnknownTypesReachNoHandler(Stack stack) {
        use(stack, id -> {});
        apply("a1");
        apply("b1", "a1", "b2");
        apply("c1", "c1");
        new Attempt(worker.inbox(), delivery("Scripted", "p1")).park();
        add("Scripted", "d1", "p2", "d2");
        add("Unknown", "u1");
        apply("d3");
        assertThat(calls).containsExactly("a1", "b1", "b2", "c1", "d1", "d2", "d3").isEqualTo(effects());
        assertThat(deliveries.get("p2").failure.kind).isEqualTo(Failure.Kind.BEHIND);
    }

    @ParameterizedTest
    @MethodSource(STACKS)
    void handlersRollbackCostsTheOthersNothing(Stack stack) {
        use(stack, only("b1", () -> {
            service.jdbc().execute("ROLLBACK");
            service.jdbc().execute("SELECT 1");
        }));
        apply("a1", "b1", "c1");
        assertThat(effects()).containsExactly("a1", "c1");
        assertThat(deliveries.get("b1").lastFailure).isNotNull();
    }

    @ParameterizedTest
    @MethodSource(STACKS)
    void swallowedErrorOfTheLastHandlerIsNoticed(Stack stack) {
        use(stack, only("b1", () -> catchThrowable(() -> service.jdbc().execute("SELECT * FROM no_such_table"))));
        apply("a1", "b1");
        assertThat(effects()).isEqualTo(stack.database() == Database.POSTGRES ? List.of("a1") : List.of("a1", "b1"));
    }

    @ParameterizedTest
    @MethodSource(STACKS)
    void handlersCommitNeverMakesALaterEventADuplicate(Stack stack) {
        use(stack, only("a1", () -> service.jdbc().execute("COMMIT")).andThen(only("b1", BatchTest::fail)));
        apply("a1", "b1", "c1");
        if (stack.database() == Database.POSTGRES) {
            assertThat(effects()).containsExactly("a1", "c1");
        } else { // Nothing can refuse the commit there, so all become dead letters.
            assertThat(List.of("a1", "b1", "c1"))
                    .allMatch(id -> deliveries.get(id).failure.reason().contains("partly applied"));
        }
    }

    @ParameterizedTest
    @MethodSource(STACKS)
    void eachEventHasItsOwnCallbacksAndResources(Stack stack) {
        var told = new ArrayList<String>();
        use(stack, id -> {
            service.context().publishEvent(new BeforeCommit(() -> service.outbox().write("A", "1", id, Map.of())));
            TransactionSynchronizationManager.bindResource(this, id);
            TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                @Override
                public void afterCommit() {
                    told.add(TransactionSynchronizationManager.getResource(BatchTest.this) + ":" + effects().size());
                    fail();
                }

                @Override
                public void afterCompletion(int status) {
                    Object own = TransactionSynchronizationManager.unbindResource(BatchTest.this);
                    told.add(own + (status == STATUS_COMMITTED ? " done" : " undone"));
                }
            });
            only("d1", BatchTest::fail).accept(id);
        });
        apply("a1", "b1");
        assertThat(told).containsExactly("a1:2", "b1:2", "a1 done", "b1 done");
        told.clear();
        apply("c1", "d1");
        assertThat(told).containsExactly("c1 undone", "d1 undone", "c1:3", "c1 done", "d1 undone");
        assertThat(service.eventTypes()).containsExactly("a1", "b1", "c1");
        assertThat(TransactionSynchronizationManager.getResourceMap()).isEmpty();
    }

    @ParameterizedTest
    @MethodSource("jpaStacks")
    void entitiesAreSavedAndReadAgain(Stack stack) {
        use(stack, id -> {
            Accounts accounts = service.bean(Accounts.class);
            if (id.equals("a2")) {
                service.jdbc().update("UPDATE accounts SET points = points + 10");
                return;
            }
            Account account = accounts.findById("a").orElseGet(() -> accounts.save(new Account("a")));
            account.points++;
        });
        apply("a1", "a2", "a3");
        assertThat(calls).hasSize(3);
        assertThat(service.committed("SELECT points FROM accounts")).containsExactly("12");
    }

    @ParameterizedTest
    @MethodSource("jpaStacks")
    void callbackAfterTheCommitFindsItsEntityManaged(Stack stack) {
        var managed = new ArrayList<Boolean>();
        use(stack, id -> {
            Account account = service.bean(Accounts.class).save(new Account(id));
            TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                @Override
                public void afterCommit() {
                    managed.add(entities().contains(account));
                }
            });
        });
        apply("a1", "b1", "c1");
        assertThat(calls).containsExactly("a1", "a1", "b1", "c1");
        assertThat(managed).containsExactly(true, true, true);
    }

    @ParameterizedTest
    @MethodSource("jpaStacks")
    void settingsOfHibernatesSessionReachNoOtherEvent(Stack stack) {
        use(stack, id -> {
            Session session = entities().unwrap(Session.class);
            assertThat(session.isDefaultReadOnly()).isFalse();
            session.setDefaultReadOnly(id.equals("b1"));
        });
        apply("a1", "b1", "c1");
        assertThat(calls).containsExactly("a1", "b1", "a1", "b1", "c1");
        assertThat(effects()).containsExactly("a1", "b1", "c1");
    }

    @ParameterizedTest
    @MethodSource("jpaStacks")
    void filterOfHibernatesSessionReachesNoOtherEvent(Stack stack) {
        use(stack, id -> {
            Session session = entities().unwrap(Session.class);
            assertThat(session.getEnabledFilter("active")).isNull();
            if (id.equals("b1")) {
                session.enableFilter("active");
            }
        });
        apply("a1", "b1", "c1");
        assertThat(calls).containsExactly("a1", "b1", "a1", "b1", "c1");
        assertThat(effects()).containsExactly("a1", "b1", "c1");
    }

    @Test
    void followUpsHaveTheIdsOfTheirOwnCauses() {
        var event = OutboxEvent.of("A", "1", "Next", null);
        use(new Stack(Database.POSTGRES, false, true), id ->
                service.context().publishEvent(new BeforeCommit(() -> service.outbox().write(event))));
        apply("a1", "b1");
        assertThat(service.committed("SELECT event_id FROM outbox_events ORDER BY id")).containsExactlyElementsOf(
                Stream.of("a1", "b1").map(id -> new FollowUps("group", id).next(event).toString()).toList());
    }

    @ParameterizedTest
    @MethodSource("io.github.postrider.spring.Servers#databases")
    @Tag("wide")
    void batchesGoOnWithMoreParkedKeysThanAreRemembered(Database database) {
        use(new Stack(database, false, true), id -> assertThat(effects()).isEmpty());
        service.jdbc().update("INSERT INTO inbox_parked (consumer_group, event_id, topic, record_key, "
                + "kafka_partition, kafka_offset) VALUES " + IntStream.rangeClosed(0, ParkedTable.MAX_KEYS + 1)
                .mapToObj(i -> "('group', 'p" + i + "', 'events', 'k" + i + "', 0, 0)")
                .collect(Collectors.joining(", ")));
        apply("a1", "b1", "1", "k9991");
        assertThat(effects()).containsExactly("1", "a1", "b1");
        assertThat(deliveries.get("k9991").waitsFor).isEqualTo("behind");
    }

    @Test
    void contextThatAHandlerHasSetReachesNoOtherEvent() {
        var seen = new ArrayList<Object>();
        use(new Stack(Database.POSTGRES, false, true), id -> {
            Collections.addAll(seen, MDC.get("tenant"), LocaleContextHolder.getLocaleContext());
            MDC.put("tenant", id);
            LocaleContextHolder.setLocale(Locale.KOREA);
        });
        apply("a1", "b1");
        apply("c1");
        apply("d1");
        assertThat(seen).hasSize(8).containsOnlyNulls();
    }

    private EntityManager entities() {
        return EntityManagerFactoryUtils.getTransactionalEntityManager(service.bean(EntityManagerFactory.class));
    }

    @Test
    void sizeFollowsTheHandlersPace() {
        var settings = Service.properties(OnFailure.HOLD);
        backlog = new Backlog(new Policy(settings, () -> now), 1, () -> {}, () -> now);
        Stream.iterate(0, n -> n + 1).limit(200).forEach(n -> add("Scripted", "a" + n));
        var sizes = new ArrayList<Integer>();
        for (long millis : new long[] {1, 50, 50, 1000, 1000}) {
            List<Delivery> batch = backlog.extend(backlog.begin(), 100);
            sizes.add(batch.size());
            now += Duration.ofMillis(millis * batch.size()).toNanos();
            backlog.endBatch(batch, batch.size());
        }
        assertThat(sizes).containsExactly(1, 100, 10, 10, 1);
    }

    private static Consumer<String> only(String name, Runnable action) {
        return id -> {
            if (id.equals(name)) {
                action.run();
            }
        };
    }

    private static void fail() {
        throw new PermanentException("no");
    }

    /** The handler adds an effect, and then runs the action. */
    private void use(Stack stack, Consumer<String> action) {
        service = Service.shared(stack);
        service.bean(Service.Script.class).action = event -> {
            calls.add(event.id());
            service.jdbc().update("INSERT INTO effects (name) VALUES (?)", event.id());
            action.accept(event.id());
        };
        var options = new GroupOptions(Set.of("events"), false, Set.of("Ignored"), OnFailure.DEAD_LETTER,
                Duration.ofMinutes(1), Duration.ofMinutes(1), false, null, null, 1, 100, null, null);
        var settings = new GroupSettings("", "group", options, new InboxSchema(null));
        DataSource dataSource = service.bean(DataSource.class);
        Handlers handlers = service.bean(Groups.class).topLevel();
        Tracing tracing = service.bean(Tracing.class);
        var inbox = new Inbox(settings, dataSource, TransactionManagers.of(dataSource, service.context()), handlers,
                database -> service.outbox().describe(dataSource, database));
        backlog = new Backlog(new Policy(settings, () -> 0), 1, () -> {}, () -> 0);
        worker = new Worker(settings, backlog, inbox, new Batches(settings, inbox, handlers, tracing), tracing,
                new Metrics(), service.context(), null);
        add("Ignored", "first"); // A partition's first step shows its pace.
        apply();
    }

    private Delivery delivery(String type, String id) {
        byte[] key = id.substring(0, id.length() - 1).getBytes(UTF_8);
        var record = new ConsumerRecord<>("events", 0, offset++, key, "{}".getBytes(UTF_8));
        record.headers().add("event_id", id.getBytes(UTF_8)).add("event_type", type.getBytes(UTF_8));
        deliveries.put(id, new Delivery(record, "group.replay"));
        return deliveries.get(id);
    }

    private void add(String type, String... ids) {
        backlog.add(Stream.of(ids).map(id -> delivery(type, id)).toList());
    }

    private void apply(String... ids) {
        add("Scripted", ids);
        for (Delivery next = backlog.begin(); next != null; next = backlog.begin()) {
            worker.work(next);
        }
    }

    private List<String> effects() {
        return service.committed("SELECT name FROM effects ORDER BY name");
    }
}
