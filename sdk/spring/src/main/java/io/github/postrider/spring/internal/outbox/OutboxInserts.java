package io.github.postrider.spring.internal.outbox;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.json.Json;
import io.github.postrider.spring.internal.schema.OutboxTable;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Optional;
import java.util.StringJoiner;
import org.springframework.dao.DuplicateKeyException;
import org.springframework.dao.InvalidDataAccessResourceUsageException;
import org.springframework.jdbc.BadSqlGrammarException;
import org.springframework.jdbc.UncategorizedSQLException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.core.RowMapper;

/** Inserts rows in their order, many to a statement. By default, MySQL's driver would send a JDBC batch row by row. */
public record OutboxInserts(JdbcTemplate jdbc, Connection connection, OutboxTable table, Json json) {
    // These keep a statement well within the limits on parameters and packets. A larger row has one of its own.
    private static final int MAX_PARAMETERS = 2000;
    private static final int MAX_BYTES = 512 << 10;

    public void run(List<OutboxRow> rows) {
        int first = 0;
        long bytes = 0;
        int parameters = 0;
        for (int i = 0; i < rows.size(); i++) {
            OutboxRow row = rows.get(i);
            if (i > first && (bytes + row.size() > MAX_BYTES || parameters >= MAX_PARAMETERS)) {
                write(rows.subList(first, i));
                first = i;
                bytes = 0;
                parameters = 0;
            }
            bytes += row.size();
            parameters += row.columns().size();
        }
        if (!rows.isEmpty()) {
            write(rows.subList(first, rows.size()));
        }
    }

    private void write(List<OutboxRow> rows) {
        if (rows.stream().noneMatch(OutboxRow::hasDerivedId)) {
            insert(rows, "");
            return;
        }
        if (isInserted(rows)) {
            return;
        }
        if (rows.size() > 1) {
            rows.forEach(row -> write(List.of(row)));
            return;
        }
        OutboxRow row = rows.get(0);
        List<byte[]> stored = storedPayloads(row);
        byte[] payload = row.payload() instanceof String text ? text.getBytes(UTF_8) : (byte[]) row.payload();
        if (stored.stream().noneMatch(other -> Payloads.isSame(payload, other, json))) {
            if (!stored.isEmpty()) {
                row.drawId();
            }
            insert(rows, ""); // Without such a row, another constraint has refused it, and now says so.
        }
    }

    /** Returns false after a unique violation, and leaves the transaction usable. */
    private boolean isInserted(List<OutboxRow> rows) {
        boolean postgres = table.database() == Database.POSTGRES;
        if (postgres && table.own() && rows.size() == 1) {
            return insert(rows, " ON CONFLICT DO NOTHING") > 0;
        }
        try {
            Savepoint savepoint = postgres ? connection.setSavepoint() : null;
            boolean inserted = true;
            try {
                insert(rows, "");
            } catch (DuplicateKeyException e) {
                inserted = false;
            }
            if (postgres) {
                if (!inserted) {
                    connection.rollback(savepoint);
                }
                connection.releaseSavepoint(savepoint);
            }
            return inserted;
        } catch (SQLException e) {
            throw new UncategorizedSQLException("the events' savepoint", null, e);
        }
    }

    /** On MySQL, a plain read would use or start the handler's snapshot. */
    private List<byte[]> storedPayloads(OutboxRow row) {
        RowMapper<byte[]> payload = (found, number) -> row.payload() instanceof String
                ? Optional.ofNullable(found.getString(1)).map(text -> text.getBytes(UTF_8)).orElse(null)
                : found.getBytes(1);
        return jdbc.query("SELECT payload FROM " + table.name() + " WHERE event_id = ?"
                + (table.database().isMySqlOrMariaDb() ? " LOCK IN SHARE MODE" : ""), payload, row.idParameter());
    }

    private int insert(List<OutboxRow> rows, String onConflict) {
        var columns = new LinkedHashSet<String>();
        rows.forEach(row -> columns.addAll(row.columns()));
        String into = "INSERT INTO " + table.name() + " (" + String.join(", ", columns) + ") VALUES ";
        var sql = new StringJoiner(", ", into, onConflict);
        var parameters = new ArrayList<Object>();
        rows.forEach(row -> sql.add(row.marks(columns, parameters)));
        String missing = table.types().isEmpty() ? table.whyMissing(jdbc) : null;
        try {
            return jdbc.update(sql.toString(), parameters.toArray());
        } catch (BadSqlGrammarException e) {
            throw missing == null ? e : new InvalidDataAccessResourceUsageException(missing, e);
        }
    }
}
