package io.github.postrider.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.postrider.spring.Service.Script;
import io.github.postrider.spring.Service.Stack;
import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.GroupOptions;
import io.github.postrider.spring.internal.base.GroupOptions.OnFailure;
import io.github.postrider.spring.internal.base.GroupSettings;
import io.github.postrider.spring.internal.base.transaction.TransactionManagers;
import io.github.postrider.spring.internal.inbox.Attempt;
import io.github.postrider.spring.internal.inbox.Attempt.Outcome;
import io.github.postrider.spring.internal.inbox.Groups;
import io.github.postrider.spring.internal.inbox.Handlers;
import io.github.postrider.spring.internal.inbox.Inbox;
import io.github.postrider.spring.test.TestEvents;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Primary;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.annotation.Isolation;
import org.springframework.transaction.annotation.Transactional;
import shop.Shop;

/** What a handler asks of its transaction applies, or is refused. */
@Tag("wide")
class HandlerTransactionTest {
    private static final String DATABASES = "io.github.postrider.spring.Servers#databases";
    private static final String IDLE = "spring.kafka.listener.auto-startup=false";

    /** Only the newer Spring has its own, and the starter goes by the name. */
    @Retention(RetentionPolicy.RUNTIME)
    @interface Retryable {}

    static class Retrying {
        @Retryable
        @PostriderHandler("Created")
        void on(Integer created) {}
    }

    @Retryable
    static class RetryingClass extends Admission {}

    static class Managers {
        @Bean
        @Primary
        JdbcTransactionManager other() {
            return new JdbcTransactionManager(new DriverManagerDataSource("jdbc:h2:mem:"));
        }

        @Bean
        JdbcTransactionManager own(DataSource dataSource) {
            return new JdbcTransactionManager(dataSource);
        }
    }

    static class Elsewhere {
        @Transactional("other")
        @PostriderHandler("Created")
        void on(Integer created) {}
    }

    static class ElsewhereByDefault {
        @Transactional
        @PostriderHandler("Created")
        void on(Integer created) {}
    }

    static class Admission {
        @Transactional(transactionManager = "own", isolation = Isolation.SERIALIZABLE)
        @PostriderHandler("Created")
        void on(Integer created) {}
    }

    static class Slow {
        @Autowired JdbcTemplate jdbc;

        @Transactional(timeoutString = "${seconds}")
        @PostriderHandler("Slow")
        void on(String[] work) throws InterruptedException {
            jdbc.update("INSERT INTO accounts VALUES ('a', 'active', 0)");
            jdbc.execute(work[0]);
            Thread.sleep(Long.parseLong(work[1]));
        }
    }

    static Stream<Arguments> faults() {
        return Stream.of(Arguments.of(Retrying.class, "postrider.retry-for"),
                Arguments.of(RetryingClass.class, "postrider.retry-for"),
                Arguments.of(Elsewhere.class, "Elsewhere.on is @Transactional with another manager"),
                Arguments.of(ElsewhereByDefault.class, "another manager"));
    }

    @ParameterizedTest
    @MethodSource("faults")
    void handlerThatCouldApplyTwiceFailsTheStart(Class<?> handler, String advice) {
        assertThatThrownBy(() -> Service.run(false, List.of(Managers.class, handler), List.of()).close())
                .hasStackTraceContaining(advice);
    }

    @Test
    void isolationLevelMustBeTheConnections() {
        var stack = new Stack(Database.POSTGRES, false, true);
        List<Class<?>> beans = List.of(Managers.class, Admission.class);
        try (var service = Service.start(stack, beans, IDLE)) {
            assertThatThrownBy(service.bean(PostriderConsumer.class)::start).hasMessageContaining("isolation level");
            assertThatThrownBy(() -> apply(service, "e", "Created", "1")).hasMessageContaining("isolation level");
        }
        try (var service = Service.start(stack, beans, IDLE,
                "spring.datasource.hikari.transaction-isolation=TRANSACTION_SERIALIZABLE")) {
            assertThat(apply(service, "e", "Created", "1")).isEqualTo(Outcome.APPLIED);
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void timeoutEndsAStatementAndUndoesASlowHandler(boolean jpa) {
        var beans = List.of(jpa ? Shop.class : Service.Plain.class, Slow.class);
        try (var service = Service.start(new Stack(Database.POSTGRES, jpa, true), beans, IDLE, "seconds=2")) {
            assertThatThrownBy(() -> apply(service, "e", "Slow", "[\"SELECT pg_sleep(60)\", \"0\"]"))
                    .hasStackTraceContaining("canceling statement");
            assertThatThrownBy(() -> apply(service, "e", "Slow", "[\"SELECT 1\", \"2100\"]"))
                    .hasStackTraceContaining("outlasted its timeout");
            assertThat(apply(service, "e", "Slow", "[\"SELECT 1\", \"0\"]")).isEqualTo(Outcome.APPLIED);
        }
    }

    @ParameterizedTest
    @MethodSource(DATABASES)
    void inboxDoesNotDependOnWhatAHandlerSets(Database database) {
        try (var service = Service.start(new Stack(database, false, true), List.of(Script.class), IDLE)) {
            List<String> settings = database != Database.POSTGRES ? List.of("USE information_schema")
                    : List.of("SET LOCAL search_path TO none", "SET LOCAL ROLE pg_monitor", "SET search_path TO none");
            if (database == Database.POSTGRES) {
                service.bean(Script.class).action = event -> settings.subList(0, 2).forEach(service.jdbc()::execute);
                service.inTransaction(() -> {
                    Stream.of(1, 2).forEach(n -> service.outbox().write("Order", "1", "Scripted", n));
                    assertThat(service.bean(TestEvents.class).deliver()).isEqualTo(2);
                });
            }
            for (String setting : settings) {
                service.bean(Script.class).action = event -> service.jdbc().execute(setting);
                assertThat(apply(service, setting, "Scripted", "1")).isEqualTo(Outcome.APPLIED);
                assertThat(apply(service, setting, "Scripted", "1")).isEqualTo(Outcome.DUPLICATE);
            }
        }
    }

    static Outcome apply(Service service, String id, String type, String payload) {
        Handlers handlers = service.bean(Groups.class).topLevel();
        var options = new GroupOptions(Set.of("events"), false, Set.of(), OnFailure.DEAD_LETTER,
                Duration.ZERO, Duration.ZERO, false, null, null, 1, 1, null, null);
        var settings = new GroupSettings("", "group", options, handlers.settings.schema());
        DataSource dataSource = service.bean(DataSource.class);
        var manager = TransactionManagers.of(dataSource, service.context());
        var inbox = new Inbox(settings, dataSource, manager, handlers, database -> {});
        return new Attempt(inbox, Service.delivery(id, type, payload)).apply();
    }
}
