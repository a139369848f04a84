package io.github.postrider.spring;

import java.util.ArrayList;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.StringJoiner;
import org.springframework.dao.InvalidDataAccessResourceUsageException;
import org.springframework.jdbc.BadSqlGrammarException;
import org.springframework.jdbc.core.JdbcTemplate;

/** Inserts rows in their order, many to a statement. By default, MySQL's driver would send a JDBC batch row by row. */
final class OutboxInserts {
    // These keep a statement well within the limits on parameters and packets. A larger row has one of its own.
    private static final int MAX_PARAMETERS = 2000;
    private static final int MAX_BYTES = 512 << 10;

    private OutboxInserts() {}

    static void run(JdbcTemplate jdbc, OutboxTable table, List<OutboxRow> rows) {
        int first = 0;
        long bytes = 0;
        int parameters = 0;
        for (int i = 0; i < rows.size(); i++) {
            OutboxRow row = rows.get(i);
            if (i > first && (bytes + row.size() > MAX_BYTES || parameters >= MAX_PARAMETERS)) {
                insert(jdbc, table, rows.subList(first, i));
                first = i;
                bytes = 0;
                parameters = 0;
            }
            bytes += row.size();
            parameters += row.columns().size();
        }
        if (!rows.isEmpty()) {
            insert(jdbc, table, rows.subList(first, rows.size()));
        }
    }

    private static void insert(JdbcTemplate jdbc, OutboxTable table, List<OutboxRow> rows) {
        var columns = new LinkedHashSet<String>();
        rows.forEach(row -> columns.addAll(row.columns()));
        String into = "INSERT INTO " + table.name() + " (" + String.join(", ", columns) + ") VALUES ";
        var sql = new StringJoiner(", ", into, "");
        var parameters = new ArrayList<Object>();
        rows.forEach(row -> sql.add(row.marks(columns, parameters)));
        String missing = table.types().isEmpty() ? table.whyMissing(jdbc) : null;
        try {
            jdbc.update(sql.toString(), parameters.toArray());
        } catch (BadSqlGrammarException e) {
            throw missing == null ? e : new InvalidDataAccessResourceUsageException(missing, e);
        }
    }
}
