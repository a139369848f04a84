package io.github.postrider.spring;

import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.json.Json;
import io.github.postrider.spring.internal.base.tracing.Tracing;
import io.github.postrider.spring.internal.base.transaction.DatabaseTransaction;
import io.github.postrider.spring.internal.outbox.Cancellation;
import io.github.postrider.spring.internal.outbox.OutboxInserts;
import io.github.postrider.spring.internal.outbox.OutboxRow;
import io.github.postrider.spring.internal.schema.OutboxTable;
import java.time.ZoneId;
import java.util.ArrayList;
import java.util.Collection;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import javax.sql.DataSource;
import org.slf4j.LoggerFactory;
import org.springframework.jdbc.core.JdbcTemplate;

/**
 * Writes events in the caller's transaction. The relay publishes them after the commit.
 *
 * <p>Change or lock the aggregate's row first, because that lock keeps its events in commit order. A write flushes
 * what JPA or MyBatis has held back, so it can throw what the commit would have thrown.
 */
public class Outbox {
    private static final Set<String> COMMON_COLUMNS =
            Set.of("event_id", "aggregate_type", "aggregate_id", "event_type", "topic", "message_key");

    private final DataSource dataSource;
    private final JdbcTemplate jdbc;
    private final Json json;
    private final Tracing tracing;
    private final Runnable createTables;
    private final String schema;
    private final String tableName;
    private final ZoneId zone;
    private volatile OutboxTable described;

    Outbox(DataSource dataSource, Json json, Tracing tracing, Runnable createTables, String schema, String tableName,
            ZoneId zone) {
        this.dataSource = dataSource;
        this.jdbc = new JdbcTemplate(dataSource);
        this.json = json;
        this.tracing = tracing;
        this.createTables = createTables;
        this.schema = schema;
        this.tableName = OutboxTable.identifier(tableName);
        this.zone = zone;
    }

    /** Returns a writer for another table. Keep it in a field, because it caches the table's columns. */
    public Outbox withTable(String table) {
        return withTable(table, null);
    }

    /** Also names the zone of a {@code next_retry_at} that has none. The default is the database session's. */
    public Outbox withTable(String table, ZoneId timeZone) {
        return new Outbox(dataSource, json, tracing, () -> {}, schema, table, timeZone);
    }

    /** Returns a writer for the same table in another database, whose transaction manager must be a bean. */
    public Outbox withDataSource(DataSource other) {
        return new Outbox(other, json, tracing, () -> {}, schema, tableName, zone);
    }

    /** Writes an event with the arguments of {@link OutboxEvent#of}, and returns its id. */
    public String write(String aggregateType, String aggregateId, String eventType, Object payload) {
        return write(OutboxEvent.of(aggregateType, aggregateId, eventType, payload));
    }

    /** Also sets further columns, as {@link OutboxEvent#column} does. */
    public String write(
            String aggregateType, String aggregateId, String eventType, Object payload, Map<String, ?> columns) {
        var event = OutboxEvent.of(aggregateType, aggregateId, eventType, payload);
        columns.forEach(event::column);
        return write(event);
    }

    /**
     * Writes an event, and returns its id. In a handler's transaction, the id is derived from the handled event, and
     * nothing is written if the outbox already has it with the same payload.
     *
     * @throws org.springframework.transaction.IllegalTransactionStateException if the event would not commit or roll
     *     back with the caller's transaction. After a commit, it gets one of its own, and an error is logged.
     * @throws IllegalArgumentException if the event is invalid. Nothing is inserted then.
     */
    public String write(OutboxEvent event) {
        return insert(List.of(event)).get(0);
    }

    /**
     * Writes events in their order, with one flush and few statements, and returns their ids. It throws what
     * {@link #write(OutboxEvent)} does, and inserts none if one is invalid.
     */
    public List<String> writeAll(Collection<OutboxEvent> events) {
        return insert(List.copyOf(events));
    }

    private List<String> insert(List<OutboxEvent> events) {
        var ended = DatabaseTransaction.find(dataSource).filter(DatabaseTransaction::isCommitted);
        if (ended.isEmpty() || events.isEmpty()) {
            return insert(DatabaseTransaction.require(dataSource), events);
        }
        // Spring would only log an exception, and the change has been saved.
        LoggerFactory.getLogger(Outbox.class).error("{} is written after its transaction's commit, in one of its own, "
                + "so a crash can lose it and a later event can overtake it; write it before the commit, for example "
                + "in a plain @EventListener", events.get(0).type());
        return ended.get().apart(() -> insert(DatabaseTransaction.require(dataSource), events));
    }

    private List<String> insert(DatabaseTransaction transaction, List<OutboxEvent> events) {
        var columns = new LinkedHashSet<String>();
        events.forEach(event -> columns.addAll(event.columns.keySet()));
        // Before the first write, the flush goes first if it can, because MySQL's catalog starts the snapshot.
        if (!COMMON_COLUMNS.containsAll(columns)) {
            requireColumns(columns, transaction.database());
        }
        boolean flushed = transaction.flushOutsideCallbacks();
        OutboxTable table = requireColumns(columns, transaction.database());
        var rows = new ArrayList<OutboxRow>();
        for (OutboxEvent event : events) {
            try {
                rows.add(new OutboxRow(event, table, zone, json, tracing, transaction.followUps));
            } catch (IllegalArgumentException e) {
                throw events.size() == 1 ? e
                        : new IllegalArgumentException("events[" + rows.size() + "]: " + e.getMessage(), e);
            }
        }
        var inserts = new OutboxInserts(jdbc, transaction.connection(), table, json);
        if (flushed) {
            inserts.run(rows);
        } else {
            transaction.session().insertAfterFlush(() -> inserts.run(rows));
        }
        return rows.stream().map(OutboxRow::id).toList();
    }

    /**
     * Deletes a scheduled event. If this returns true and the transaction commits, the event is never published.
     *
     * <p>It returns false if the transaction sees no such event, if the event is due within a second, or if a relay has
     * tried to send it. It flushes as a write does, and needs the privileges SELECT and DELETE.
     *
     * @throws IllegalStateException in log-only mode, or if that cannot be ruled out. The transaction stays usable.
     */
    public boolean cancel(String id) {
        return cancel(id, null);
    }

    /**
     * Cancels an event in a mapped table.
     *
     * @param untried an SQL condition for rows that no relay has tried to send. Never build it from input.
     */
    public boolean cancel(String id, String untried) {
        var transaction = DatabaseTransaction.require(dataSource);
        transaction.flushOutsideCallbacks();
        var cancellation = new Cancellation(jdbc, table(transaction.database()), zone);
        return cancellation.cancel(transaction.connection(), id, untried);
    }

    /** On PostgreSQL, an INSERT with an unknown column would end the caller's transaction. */
    private OutboxTable requireColumns(Set<String> columns, Database database) {
        OutboxTable table = table(database);
        if (table.unknown(columns).isPresent()) { // A migration may have added it.
            table = OutboxTable.describe(jdbc, database, schema, tableName);
            described = table;
            table.unknown(columns).ifPresent(column -> {
                throw new IllegalArgumentException(
                        column + " is not a column of " + tableName + " that this user may write; check its spelling");
            });
        }
        return table;
    }

    /** Reads the table's columns now, if it is in this database, so that the first write need not. */
    void describe(DataSource in, Database database) {
        if (described == null && in == dataSource) {
            described = OutboxTable.describe(jdbc, database, schema, tableName);
        }
    }

    private OutboxTable table(Database database) {
        OutboxTable table = described;
        // A missing table is looked for again, because a migration may create it.
        if (table == null || table.types().isEmpty()) {
            table = OutboxTable.describe(jdbc, database, schema, tableName);
            if (table.types().isEmpty()) {
                // A bean that writes while it is created comes before the starter's own initialization.
                createTables.run();
                table = OutboxTable.describe(jdbc, database, schema, tableName);
            }
            described = table;
        }
        return table;
    }
}
