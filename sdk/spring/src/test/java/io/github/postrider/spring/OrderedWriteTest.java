package io.github.postrider.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;
import static org.awaitility.Awaitility.await;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRES_NEW;

import io.github.postrider.spring.Service.Stack;
import io.github.postrider.spring.internal.base.Database;
import jakarta.persistence.EntityManager;
import jakarta.transaction.Synchronization;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.BiConsumer;
import java.util.function.Consumer;
import org.apache.ibatis.session.ExecutorType;
import org.apache.ibatis.session.SqlSessionFactory;
import org.hibernate.FlushMode;
import org.hibernate.Session;
import org.hibernate.SessionEventListener;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.mybatis.spring.SqlSessionTemplate;
import org.springframework.dao.DataIntegrityViolationException;
import org.springframework.transaction.IllegalTransactionStateException;
import shop.Account;
import shop.AccountMapper;
import shop.Accounts;
import shop.Listeners.AtOnce;
import shop.Listeners.BeforeCommit;

/** A key's events are in commit order only if each is inserted after its row's lock was taken. */
class OrderedWriteTest {
    private static final String STACKS = "io.github.postrider.spring.Service#stacks";
    private static final String JPA = "io.github.postrider.spring.Service#jpaStacks";

    private Service service;
    private Accounts accounts;

    @ParameterizedTest
    @MethodSource(STACKS)
    void jdbcAndMyBatisKeepTheOrder(Stack stack) {
        service = Service.shared(stack);
        var sessions = service.bean(SqlSessionFactory.class);
        if (!sessions.getConfiguration().hasMapper(AccountMapper.class)) {
            sessions.getConfiguration().addMapper(AccountMapper.class);
        }
        List<BiConsumer<String, String>> updates = List.of(
                (id, state) -> service.jdbc().update("UPDATE accounts SET state = ? WHERE id = ?", state, id),
                new SqlSessionTemplate(sessions).getMapper(AccountMapper.class)::setState,
                new SqlSessionTemplate(sessions, ExecutorType.BATCH).getMapper(AccountMapper.class)::setState);
        for (var update : updates) {
            String id = "account" + updates.indexOf(update);
            assertInsertedAfterTheLock(id, () -> {
                update.accept(id, "frozen");
                write(id, "frozen");
            });
        }
    }

    @ParameterizedTest
    @MethodSource(JPA)
    void jpaKeepsTheOrderWithoutAFlush(Stack stack) {
        useJpa(stack);
        assertInsertedAfterTheLock("saved", () -> {
            accounts.save(freeze("saved"));
            write("saved", "frozen");
        });
        assertInsertedAfterTheLock("domain", () ->
                accounts.save(freeze("domain").announce(new AtOnce(() -> write("domain", "frozen")))));
        assertInsertedAfterTheLock("late", () ->
                accounts.save(freeze("late").announce(new BeforeCommit(() -> write("late", "frozen")))));
    }

    @ParameterizedTest
    @MethodSource(JPA)
    void entityListenersKeepTheOrder(Stack stack) {
        useJpa(stack);
        assertInsertedAfterTheLock("PreUpdate", () -> freeze("PreUpdate"));
        assertInsertedAfterTheLock("PostUpdate", () -> freeze("PostUpdate"));
        assertInsertedAfterTheLock("PreRemove", () -> accounts.delete(freeze("PreRemove")));
    }

    @ParameterizedTest
    @MethodSource(JPA)
    void domainEventOfASaveWithoutAServicesTransactionIsWritten(Stack stack) {
        useJpa(stack);
        accounts.save(new Account("ada").announce(new BeforeCommit(() -> write("ada", "opened"))));
        assertThat(service.eventTypes()).containsExactly("opened");
    }

    @ParameterizedTest
    @MethodSource(JPA)
    void eventsOfListenersAndOfTheServiceAreInTheOrderOfTheCalls(Stack stack) {
        useJpa(stack);
        service.inTransaction(() -> {
            persist("PrePersist", "first");
            write("PrePersist", "second");
            persist("PostPersist", "third");
            // A query flushes only partly, and the entity manager is then emptied.
            accounts.findAll();
            service.bean(EntityManager.class).clear();
            write("PrePersist", "fourth");
            persist("PostPersist2", "fifth");
        });
        assertThat(service.eventTypes()).containsExactly("first", "second", "third", "fourth", "fifth");
    }

    @ParameterizedTest
    @MethodSource(JPA)
    void failedFlushThrowsSpringsExceptionAndLeavesNoEvent(Stack stack) {
        useJpa(stack);
        service.inTransaction(() -> service.openAccount("PrePersist"));
        for (Runnable flush : List.<Runnable>of(() -> write("ada", "lost"), () -> {})) {
            assertThatThrownBy(() -> service.inTransaction(() -> {
                persist("PrePersist", "lost");
                flush.run();
            })).isInstanceOf(DataIntegrityViolationException.class).hasMessageContaining("accounts");
        }
        assertThat(service.eventTypes()).isEmpty();
    }

    @ParameterizedTest
    @MethodSource(JPA)
    void listenersEventThatCannotBeInsertedFailsTheTransaction(Stack stack) {
        useJpa(stack);
        service.inTransaction(() -> persist("PostPersist1", "taken"));
        assertThatThrownBy(() -> service.inTransaction(() -> persist("PostPersist2", "taken")))
                .hasStackTraceContaining("outbox_events");
        assertThatThrownBy(() -> service.inTransaction(() -> {
            persist("PrePersist", "never flushed");
            service.bean(EntityManager.class).unwrap(Session.class).setHibernateFlushMode(FlushMode.MANUAL);
        })).hasStackTraceContaining("no flush followed");

        assertThat(service.committed("SELECT id FROM accounts")).containsExactly("PostPersist1");
        assertThat(service.eventTypes()).containsExactly("taken");
    }

    @ParameterizedTest
    @MethodSource(JPA)
    void hibernatesCallbackAfterTheCommitNeedsANewTransaction(Stack stack) {
        useJpa(stack);
        var refusals = new ArrayList<Throwable>();
        service.inTransaction(() -> service.bean(EntityManager.class).unwrap(Session.class).addEventListeners(
                onCompletion(committed -> {
                    refusals.add(catchThrowable(() -> write("ada", "lost")));
                    service.inTransaction(PROPAGATION_REQUIRES_NEW, () -> write("ada", "kept"));
                })));
        assertThat(refusals).singleElement().isInstanceOf(IllegalTransactionStateException.class);
        assertThat(service.eventTypes()).containsExactly("kept");
    }

    @ParameterizedTest
    @MethodSource(JPA)
    void writeAfterHibernatesLastFlushIsNotDroppedSilently(Stack stack) {
        useJpa(stack);
        assertThatThrownBy(() -> service.inTransaction(() -> service.bean(EntityManager.class).unwrap(Session.class)
                .getTransaction().registerSynchronization(new Synchronization() {
                    @Override
                    public void beforeCompletion() {
                        write("ada", "too late");
                    }

                    @Override
                    public void afterCompletion(int status) {}
                }))).isInstanceOf(RuntimeException.class);
        assertThat(service.eventTypes()).isEmpty();
    }

    /** A rival holds the row's lock, and writes its event only when the change under test waits for that. */
    private void assertInsertedAfterTheLock(String id, Runnable change) {
        service.inTransaction(() -> service.openAccount(id));
        var waiting = new ArrayList<CompletableFuture<Void>>();
        service.inTransaction(() -> {
            service.jdbc().update("UPDATE accounts SET points = 1 WHERE id = ?", id);
            waiting.add(CompletableFuture.runAsync(() -> service.inTransaction(change)));
            await().pollInterval(Duration.ofMillis(10)).until(() -> waiting.get(0).isDone() || isWaitingForALock());
            write(id, "rival");
        });
        waiting.get(0).join();
        assertThat(service.committed("SELECT event_type FROM outbox_events WHERE aggregate_id = '" + id
                + "' ORDER BY id")).as(id).containsExactly("rival", "frozen");
    }

    private boolean isWaitingForALock() {
        // MySQL and MariaDB each read only their own comment. On MySQL, information_schema's table fails while any
        // session runs a statement with an emoji or binary data.
        String sessions = "/*!80022 performance_schema.processlist */ /*M! information_schema.processlist */";
        return !service.committed(service.database().kind() == Database.POSTGRES
                ? "SELECT pid FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock'"
                : "SELECT id FROM " + sessions + " WHERE db = DATABASE() AND id <> CONNECTION_ID() "
                        + "AND (info LIKE 'update accounts%' OR info LIKE 'delete from accounts%')").isEmpty();
    }

    private void useJpa(Stack stack) {
        service = Service.shared(stack);
        accounts = service.bean(Accounts.class);
    }

    private Account freeze(String id) {
        Account account = accounts.findById(id).orElseThrow();
        account.state = "frozen";
        return account;
    }

    private void persist(String id, String state) {
        var account = new Account(id);
        account.state = state;
        service.bean(EntityManager.class).persist(account);
    }

    private void write(String id, String state) {
        service.outbox().write("Account", id, state, Map.of());
    }

    @SuppressWarnings("serial")
    private static SessionEventListener onCompletion(Consumer<Boolean> action) {
        return new SessionEventListener() {
            @Override
            public void transactionCompletion(boolean successful) {
                action.accept(successful);
            }
        };
    }
}
