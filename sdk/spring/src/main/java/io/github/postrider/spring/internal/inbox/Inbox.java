package io.github.postrider.spring.internal.inbox;

import io.github.postrider.spring.internal.backlog.Delivery;
import io.github.postrider.spring.internal.base.Connections;
import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.Failure.Kind;
import io.github.postrider.spring.internal.base.GroupSettings;
import io.github.postrider.spring.internal.base.Sql;
import io.github.postrider.spring.internal.base.transaction.DatabaseTransaction;
import io.github.postrider.spring.internal.position.ServerWatch;
import java.sql.SQLException;
import java.time.Duration;
import java.time.Instant;
import java.util.function.Consumer;
import javax.sql.DataSource;
import org.springframework.dao.DataAccessException;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionException;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.support.DefaultTransactionDefinition;

/** What the attempts of one group share: its tables, its handlers and their transactions. */
public final class Inbox {
    private static final Duration TOO_RECENT_TO_BE_PRUNED = Duration.ofMinutes(30);
    private static final Duration CLOCK_SKEW = Duration.ofMinutes(5);

    public final ParkedTable parked;
    public final Originals originals;
    public final ServerWatch server = new ServerWatch();
    /** It is told when the database did not answer before a handler began. */
    public volatile Consumer<Failure> onOutage = failure -> {};
    final GroupSettings properties;
    private final DataSource dataSource;
    final PlatformTransactionManager transactions;
    final Handlers handlers;
    private final Consumer<Database> describeOutboxes;
    private volatile boolean prepared;
    volatile boolean closed;

    public Inbox(GroupSettings properties, DataSource dataSource, PlatformTransactionManager transactions,
            Handlers handlers, Consumer<Database> describeOutboxes) {
        this.properties = properties;
        this.dataSource = dataSource;
        this.transactions = transactions;
        this.handlers = handlers;
        this.describeOutboxes = describeOutboxes;
        parked = new ParkedTable(properties.group(), properties.options().onFailure(), this::apart);
        originals = new Originals(properties, this);
    }

    /** Runs the consumer's own work, whose failure never makes a dead letter, in a transaction of its own. */
    public <T> T apart(Sql.Work<T> work) {
        return finish(begin(TransactionDefinition.TIMEOUT_DEFAULT), work);
    }

    <T> T finish(TransactionStatus status, Sql.Work<T> work) {
        try {
            T result = work.run(sql(current()).onPrimary());
            transactions.commit(status);
            return result;
        } catch (SQLException | RuntimeException e) {
            Failure failure = Failure.unusable(e);
            if (!status.isCompleted()) {
                rollBack(status, failure);
            }
            throw failure;
        }
    }

    public void identify(Delivery delivery) {
        handlers.identify(delivery);
    }

    boolean isIgnored(Delivery delivery) {
        String type = delivery.type;
        return !delivery.isDiscard() && type != null && handlers.ignores(type, properties.options().ignoredTypes());
    }

    /** Reports whether this is the replay of an event from a topic that this member does not read. */
    boolean isForeign(Delivery delivery) {
        return !delivery.originTopic.equals(delivery.record.topic())
                && !properties.options().topics().contains(delivery.originTopic);
    }

    /** Does what the start cannot while the database is down. */
    void prepare() {
        if (!prepared) {
            prepared = apart(sql -> {
                try {
                    handlers.requireIsolation(sql.connection());
                    // MySQL's catalog would start the snapshot of the first handler that writes an event.
                    if (sql.database() == Database.MYSQL) {
                        describeOutboxes.accept(sql.database());
                    }
                } catch (IllegalStateException e) {
                    throw new Failure(Kind.UNAVAILABLE, e.getMessage());
                } catch (DataAccessException e) {
                    throw new Failure(Kind.UNAVAILABLE, "cannot read the outbox's columns", e);
                }
                return true;
            });
        }
    }

    /** Keeps the handlers that are still running from committing, because the beans that they use are closing. */
    public void close() {
        closed = true;
    }

    boolean isBeforeHorizon(InboxTable table, Instant origin) throws SQLException {
        if (origin.isAfter(Instant.now().minus(TOO_RECENT_TO_BE_PRUNED))) {
            return false;
        }
        Instant horizon = table.horizon();
        return horizon != null && horizon.isAfter(origin.minus(CLOCK_SKEW));
    }

    InboxTable table(Sql sql) {
        return new InboxTable(sql, properties.group(), server);
    }

    Sql sql(DatabaseTransaction transaction) throws SQLException {
        return properties.schema().on(transaction.connection(), transaction.database(), 0);
    }

    TransactionStatus begin(int timeout) {
        var definition = new DefaultTransactionDefinition();
        definition.setTimeout(timeout);
        try {
            return transactions.getTransaction(definition);
        } catch (RuntimeException e) {
            throw new Failure(Kind.UNREACHABLE, "cannot begin a transaction", e);
        }
    }

    /** No event is at fault if this fails, so none becomes a dead letter. */
    DatabaseTransaction current() {
        try {
            return DatabaseTransaction.require(dataSource);
        } catch (TransactionException | IllegalStateException e) {
            throw new Failure(Kind.UNAVAILABLE, "cannot use the inbox: " + e.getMessage());
        } catch (RuntimeException e) {
            throw new Failure(Kind.UNREACHABLE, "cannot begin a transaction", e);
        }
    }

    Failure rollBack(TransactionStatus status, Throwable cause) {
        Failure failure = Failure.of(cause);
        if (failure.kind == Kind.UNAVAILABLE && failure.isOutage()) {
            DatabaseTransaction.find(dataSource).ifPresent(it -> Connections.discard(it.connection()));
        }
        try {
            transactions.rollback(status);
        } catch (RuntimeException e) {
            if (failure.kind == Kind.RETRIABLE || failure.kind == Kind.TIMEOUT) {
                return Failure.disconnected(failure.getCause());
            }
        }
        return failure;
    }
}
