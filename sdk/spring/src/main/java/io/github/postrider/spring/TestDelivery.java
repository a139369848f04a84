package io.github.postrider.spring;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.postrider.spring.TableEvents.Row;
import io.github.postrider.spring.internal.backlog.Delivery;
import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.GroupOptions;
import io.github.postrider.spring.internal.base.GroupOptions.OnFailure;
import io.github.postrider.spring.internal.base.GroupSettings;
import io.github.postrider.spring.internal.base.Sql;
import io.github.postrider.spring.internal.base.tracing.Tracing;
import io.github.postrider.spring.internal.base.transaction.DatabaseTransaction;
import io.github.postrider.spring.internal.base.transaction.TransactionManagers;
import io.github.postrider.spring.internal.inbox.Attempt;
import io.github.postrider.spring.internal.inbox.Attempt.Outcome;
import io.github.postrider.spring.internal.inbox.Handlers;
import io.github.postrider.spring.internal.inbox.Inbox;
import io.github.postrider.spring.internal.inbox.ParkedTable.Standing;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import javax.sql.DataSource;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.context.ApplicationContext;
import org.springframework.jdbc.UncategorizedSQLException;
import org.springframework.util.ReflectionUtils;

/** Passes one row of a test's outbox through the real inbox, and lets a handler's own exception reach the test. */
record TestDelivery(DataSource dataSource, Handlers handlers, ApplicationContext context, String group) {
    boolean apply(Row row) {
        var delivery = new Delivery(recordOf(row), null);
        // A consumer that holds looks for no parked keys, of which a test has none.
        var options = new GroupOptions(Set.of("test"), false, Set.of(), OnFailure.HOLD, Duration.ZERO, Duration.ZERO,
                false, null, null, 1, 1, null, null);
        var properties = new GroupSettings(handlers.settings.prefix(), group, options, handlers.settings.schema());
        var inbox = new Inbox(properties, dataSource, TransactionManagers.of(dataSource, context), handlers, it -> {});
        var attempt = new Attempt(inbox, delivery);
        try {
            return delivery.traced(context.getBean(Tracing.class), group, () ->
                    DatabaseTransaction.find(dataSource).isPresent()
                            ? inSavepoint(attempt) : attempt.apply() == Outcome.APPLIED);
        } catch (Failure failure) {
            if (failure.getMessage().equals(Failure.HANDLER_FAILED)) {
                ReflectionUtils.rethrowRuntimeException(failure.getCause());
            }
            throw new IllegalStateException(failure.reason(), failure.getCause());
        }
    }

    private boolean inSavepoint(Attempt attempt) {
        var transaction = DatabaseTransaction.require(dataSource);
        // An earlier exception that the test expected may have marked its transaction, and JPA cannot undo that.
        boolean wasMarked = transaction.isRollbackOnly();
        try {
            var sql = new Sql(transaction.connection(), transaction.database());
            List<String> settings = sql.database() != Database.POSTGRES ? null
                    : sql.texts("SELECT current_setting(name) FROM unnest(ARRAY['search_path', 'role']) AS name");
            Savepoint savepoint = transaction.connection().setSavepoint();
            try {
                if (attempt.claim(transaction,  Standing.FREE) != Outcome.APPLIED) {
                    transaction.connection().rollback(savepoint); // A duplicate leaves its flag.
                    return false;
                }
                attempt.handle(transaction);
                if (!wasMarked) {
                    Attempt.requireUnmarked(transaction);
                }
                attempt.prove(transaction, List.of(attempt.delivery()));
                if (settings != null) { // A handler's SET LOCAL would last until the end of the test.
                    sql.texts("SELECT set_config('search_path', ?, true), set_config('role', ?, true)",
                            settings.toArray());
                }
                transaction.connection().releaseSavepoint(savepoint); // PostgreSQL holds a lock for each open one.
                return true;
            } catch (Exception | Error e) {
                transaction.connection().rollback(savepoint);
                if (transaction.session() != null) {
                    transaction.session().clear();
                }
                throw Failure.of(e);
            }
        } catch (SQLException e) {
            throw new UncategorizedSQLException("the event's savepoint", null, e);
        } finally {
            transaction.followUps = null;
        }
    }

    /** Returns what a relay with the default settings would publish. */
    private static ConsumerRecord<byte[], byte[]> recordOf(Row row) {
        var event = row.event();
        String topic = Objects.requireNonNullElse(row.topic(), row.aggregateType() + "-events");
        var record = new ConsumerRecord<>(topic, 0, 0, event.key().getBytes(UTF_8), event.payload());
        var headers = new LinkedHashMap<>(Map.of("content-type", "application/json"));
        headers.putAll(event.headers());
        headers.putAll(Map.of("event_id", event.id(), "event_type", event.type(),
                "aggregate_type", row.aggregateType(), "aggregate_id", row.aggregateId()));
        headers.forEach((name, value) -> record.headers().add(name, value.getBytes(UTF_8)));
        return record;
    }
}
