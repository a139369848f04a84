package io.github.postrider.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NESTED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NOT_SUPPORTED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRES_NEW;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_SUPPORTS;

import com.zaxxer.hikari.HikariDataSource;
import io.github.postrider.spring.Service.Stack;
import io.github.postrider.spring.internal.base.Database;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import javax.sql.DataSource;
import org.apache.ibatis.session.ExecutorType;
import org.apache.ibatis.session.SqlSessionFactory;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.mybatis.spring.SqlSessionTemplate;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.boot.test.system.OutputCaptureExtension;
import org.springframework.core.Ordered;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.datasource.TransactionAwareDataSourceProxy;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;
import shop.AccountMapper;
import shop.Listeners.AfterCommit;
import shop.Listeners.AfterRollback;
import shop.Listeners.AtOnce;
import shop.Listeners.BeforeCommit;

@ExtendWith(OutputCaptureExtension.class)
class AtomicWriteTest {
    private static final String STACKS = "io.github.postrider.spring.Service#stacks";

    private Service service;

    @ParameterizedTest
    @MethodSource(STACKS)
    void eventCommitsAndRollsBackWithTheChange(Stack stack) {
        service = Service.shared(stack);
        service.inTransaction(() -> {
            service.openAccount("kept");
            write("Kept");
            assertThat(service.eventTypes()).isEmpty();
        });
        assertThatThrownBy(() -> service.inTransaction(() -> {
            service.openAccount("undone");
            write("Undone");
            throw new ArithmeticException();
        })).isInstanceOf(ArithmeticException.class);

        assertThat(service.eventTypes()).containsExactly("Kept");
        assertThat(service.committed("SELECT id FROM accounts")).containsExactly("kept");
        assertThat(TransactionSynchronizationManager.getResourceMap()).isEmpty();
    }

    @ParameterizedTest
    @MethodSource(STACKS)
    void writeOutsideATransactionThrows(Stack stack) {
        service = Service.shared(stack);
        Runnable afterAQuery = () -> {
            service.jdbc().execute("SELECT 1");
            assertRefused(catchThrowable(() -> write("Lost")), "no transaction is active");
        };
        afterAQuery.run();
        service.inTransaction(PROPAGATION_SUPPORTS, afterAQuery);
        service.inTransaction(() -> {
            service.inTransaction(PROPAGATION_NOT_SUPPORTED, afterAQuery);
            write("Resumed");
        });
        assertThat(service.eventTypes()).containsExactly("Resumed");
    }

    @ParameterizedTest
    @MethodSource(STACKS)
    void writeAfterTheCommitGetsATransactionOfItsOwnAndAnError(Stack stack, CapturedOutput log) {
        service = Service.shared(stack);
        List<Consumer<Runnable>> callbacks = List.of(
                action -> service.context().publishEvent(new AfterCommit(action)),
                action -> TransactionSynchronizationManager.registerSynchronization(firstAfterCommit(action)));
        for (Consumer<Runnable> callback : callbacks) {
            service.inTransaction(() -> callback.accept(() -> {
                service.context().publishEvent(new AtOnce(() -> write("Direct")));
                service.inTransaction(() -> write("Joined"));
                inAnotherDatabase(() -> write("Elsewhere"));
            }));
        }
        assertThat(service.eventTypes())
                .containsExactly("Direct", "Joined", "Elsewhere", "Direct", "Joined", "Elsewhere");
        assertThat(log).contains("Direct is written after its transaction's commit");
        assertThat(TransactionSynchronizationManager.getResourceMap()).isEmpty();
    }

    @ParameterizedTest
    @MethodSource(STACKS)
    void writeAfterARollbackThrows(Stack stack) {
        service = Service.shared(stack);
        var refusals = new ArrayList<Throwable>();
        catchThrowable(() -> service.inTransaction(() -> {
            service.context().publishEvent(new AfterRollback(() -> refusals.add(catchThrowable(() -> write("Lost")))));
            throw new ArithmeticException();
        }));
        assertThat(refusals).singleElement().satisfies(refusal -> assertRefused(refusal, "already ended"));
    }

    @ParameterizedTest
    @MethodSource(STACKS)
    void writeBeforeTheCommitOrInANewTransactionIsKept(Stack stack) {
        service = Service.shared(stack);
        service.inTransaction(() -> {
            service.inTransaction(PROPAGATION_REQUIRES_NEW, () -> write("Inner"));
            write("Outer");
            service.context().publishEvent(new BeforeCommit(() -> write("Before")));
            Runnable inNew = () -> service.inTransaction(PROPAGATION_REQUIRES_NEW, () -> write("After"));
            TransactionSynchronizationManager.registerSynchronization(firstAfterCommit(inNew));
            service.context().publishEvent(new AfterCommit(inNew));
        });
        assertThat(service.eventTypes()).containsExactly("Inner", "Outer", "Before", "After", "After");
    }

    @ParameterizedTest
    @MethodSource(STACKS)
    void transactionOfAnotherDatabaseDoesNotCount(Stack stack) {
        service = Service.shared(stack);
        inAnotherDatabase(() -> {
            // This binds a connection to the thread, which nothing will commit.
            service.jdbc().execute("SELECT 1");
            assertRefused(catchThrowable(() -> write("Lost")), "not the DataSource's");
        });
        service.inTransaction(() -> inAnotherDatabase(() -> write("Within")));
        assertThat(service.eventTypes()).containsExactly("Within");
    }

    @ParameterizedTest
    @MethodSource(STACKS)
    void refusedWriteBeforeTheCommitUndoesTheChange(Stack stack) {
        service = Service.shared(stack);
        Outbox elsewhere = service.outbox().withDataSource(new DriverManagerDataSource("jdbc:h2:mem:"));
        assertThatThrownBy(() -> service.inTransaction(() -> {
            service.openAccount("ada");
            service.context().publishEvent(new BeforeCommit(() -> elsewhere.write("Account", "ada", "Lost", null)));
        })).isInstanceOf(IllegalTransactionStateException.class);
        assertThat(service.committed("SELECT id FROM accounts")).isEmpty();
        assertThat(service.bean(HikariDataSource.class).getHikariPoolMXBean().getActiveConnections()).isZero();
    }

    @Test
    void readOnlyTransactionIsRefusedButNotAReadOnlyMethodInAWritingOne() {
        service = Service.shared(Database.POSTGRES);
        var readOnly = new TransactionTemplate(service.bean(PlatformTransactionManager.class));
        readOnly.setReadOnly(true);
        assertRefused(catchThrowable(() -> readOnly.executeWithoutResult(status -> write("Lost"))), "read-only");
        service.inTransaction(() -> readOnly.executeWithoutResult(status -> write("Kept")));
        assertThat(service.eventTypes()).containsExactly("Kept");
    }

    @Test
    void eventRollsBackWithItsSavepoint() {
        service = Service.shared(Database.POSTGRES);
        service.inTransaction(() -> {
            service.inTransaction(PROPAGATION_NESTED, () -> write("Released"));
            catchThrowable(() -> service.inTransaction(PROPAGATION_NESTED, () -> {
                write("Undone");
                throw new ArithmeticException();
            }));
            write("Last");
        });
        assertThat(service.eventTypes()).containsExactly("Released", "Last");
    }

    @ParameterizedTest
    @MethodSource("io.github.postrider.spring.Servers#databases")
    void batchedStatementsStayOnTheirSideOfASavepoint(Database database) {
        service = Service.shared(database);
        var sessions = service.bean(SqlSessionFactory.class);
        if (!sessions.getConfiguration().hasMapper(AccountMapper.class)) {
            sessions.getConfiguration().addMapper(AccountMapper.class);
        }
        var mapper = new SqlSessionTemplate(sessions, ExecutorType.BATCH).getMapper(AccountMapper.class);
        service.inTransaction(() -> {
            List.of("inner", "outer").forEach(service::openAccount);
            mapper.setState("outer", "frozen");
            catchThrowable(() -> service.inTransaction(PROPAGATION_NESTED, () -> {
                write("Undone");
                mapper.setState("inner", "frozen");
                throw new ArithmeticException();
            }));
            write("Kept");
        });
        assertThat(service.committed("SELECT id FROM accounts WHERE state = 'frozen'")).containsExactly("outer");
        assertThat(service.eventTypes()).containsExactly("Kept");
    }

    @Test
    void managerOfTheServicesOwnMustBeABean() {
        service = Service.shared(Database.POSTGRES);
        var dataSource = new TransactionAwareDataSourceProxy(service.database().jdbc().getDataSource());
        Outbox outbox = service.outbox().withDataSource(dataSource);
        Consumer<PlatformTransactionManager> writeUnder = manager -> new TransactionTemplate(manager)
                .executeWithoutResult(status -> outbox.write("Account", "ada", "Kept", null));

        assertRefused(catchThrowable(() -> writeUnder.accept(new JdbcTransactionManager(dataSource))), "not a bean");
        writeUnder.accept(managerBean(dataSource));
        assertThat(service.eventTypes()).containsExactly("Kept");
    }

    private void write(String type) {
        service.outbox().write("Account", "ada", type, Map.of());
    }

    private void inAnotherDatabase(Runnable work) {
        new TransactionTemplate(managerBean(new DriverManagerDataSource("jdbc:h2:mem:")))
                .executeWithoutResult(status -> work.run());
    }

    private PlatformTransactionManager managerBean(DataSource dataSource) {
        return (PlatformTransactionManager) service.context().getAutowireCapableBeanFactory()
                .initializeBean(new JdbcTransactionManager(dataSource), "anotherManager");
    }

    private static TransactionSynchronization firstAfterCommit(Runnable action) {
        return new TransactionSynchronization() {
            @Override
            public void afterCommit() {
                action.run();
            }

            @Override
            public int getOrder() {
                return Ordered.HIGHEST_PRECEDENCE;
            }
        };
    }

    private static void assertRefused(Throwable refusal, String advice) {
        assertThat(refusal).isInstanceOf(IllegalTransactionStateException.class).hasMessageContaining(advice);
    }
}
