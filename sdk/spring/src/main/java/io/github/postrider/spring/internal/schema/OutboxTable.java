package io.github.postrider.spring.internal.schema;

import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.InboxSchema;
import io.github.postrider.spring.internal.base.Sql;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Pattern;
import org.springframework.jdbc.core.ConnectionCallback;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.core.RowCallbackHandler;
import org.springframework.util.Assert;

/**
 * An outbox table as the catalog describes it, because a value's form depends on its column. A table that is missing
 * or hidden has no types, and the INSERT then reports the cause.
 *
 * @param prefix its schema and a dot, as in a statement, or nothing
 * @param own whether it is Postrider's table, under any name
 * @param takesHeaders whether it has a column for headers that the user may write
 */
public record OutboxTable(String prefix, String bareName, Database database, Map<String, String> types, boolean own,
        boolean takesHeaders) {
    private record Column(String type, String collation, boolean writable) {}

    private static final Pattern IDENTIFIER = Pattern.compile("\\w+(\\.\\w+)?");
    private static final Pattern SIZED_TEXT = Pattern.compile("(?:var)?char(?:acter)?(?: varying)?\\((\\d+)\\)");
    private static final Set<String> OWN_COLUMNS = Set.of("id", "event_id", "aggregate_type", "aggregate_id",
            "event_type", "topic", "message_key", "payload", "headers", "status", "retry_count", "next_retry_at",
            "last_error", "created_at", "updated_at", "sent_at", "kafka_topic", "kafka_partition", "kafka_offset");
    // These hold on every database, so that an event which passes the tests on one fits in production on another.
    private static final Map<String, Integer> OWN_LENGTHS = Map.of("event_id", 64, "aggregate_type", 255,
            "aggregate_id", 255, "event_type", 255, "topic", 249, "message_key", 512);

    // Unlike a query on the table, these need no SELECT privilege.
    private static final String POSTGRES = """
            SELECT attname, format_type(atttypid, atttypmod), '', has_column_privilege(attrelid, attnum, 'INSERT')
            FROM pg_attribute WHERE attrelid = to_regclass(?) AND attnum > 0 AND NOT attisdropped""";
    private static final String MYSQL = """
            SELECT column_name, CAST(column_type AS CHAR), collation_name, INSTR(privileges, 'insert') > 0
            FROM information_schema.columns WHERE table_schema = COALESCE(?, DATABASE()) AND table_name = ?""";
    private static final String H2 = """
            SELECT COLUMN_NAME, DATA_TYPE, '', TRUE FROM INFORMATION_SCHEMA.COLUMNS
            WHERE UPPER(TABLE_SCHEMA) = UPPER(COALESCE(?, CURRENT_SCHEMA)) AND UPPER(TABLE_NAME) = UPPER(?)""";

    /** The schema, which may be null, applies to a name without one. */
    public static OutboxTable describe(JdbcTemplate jdbc, Database database, String schema, String name) {
        var columns = new HashMap<String, Column>();
        RowCallbackHandler add = row -> columns.put(
                lower(row, 1), new Column(lower(row, 2), String.valueOf(row.getString(3)), row.getBoolean(4)));
        int dot = name.indexOf('.');
        String prefix = dot < 0 ? database.prefix(schema) : name.substring(0, dot + 1);
        String bareName = name.substring(dot + 1);
        if (database == Database.POSTGRES) {
            jdbc.query(POSTGRES, add, prefix + bareName);
        } else {
            jdbc.query(database == Database.H2 ? H2 : MYSQL, add, dot < 0 ? schema : name.substring(0, dot), bareName);
        }
        var types = new HashMap<String, String>();
        columns.forEach((column, found) -> types.put(column, found.type()));
        Column headers = columns.get("headers");
        return new OutboxTable(prefix, bareName, database, types, isOwn(database, columns),
                headers != null && headers.writable() && headers.type().matches(".*(json|text|char).*"));
    }

    private static boolean isOwn(Database database, Map<String, Column> columns) {
        if (!database.isMySqlOrMariaDb()) {
            return columns.keySet().containsAll(OWN_COLUMNS);
        }
        // MySQL hides the columns for which the user has no privilege, so the others must tell.
        Column id = columns.get("event_id");
        return id != null && id.type().equals("varchar(64)") && id.collation().matches("utf8mb4_(0900|nopad)_bin")
                && columns.keySet().stream().allMatch(name -> OWN_COLUMNS.contains(name) || name.equals("padding"));
    }

    public String name() {
        return prefix + bareName;
    }

    /** It asks the catalog, which on PostgreSQL is too late after a failed statement. */
    public String whyMissing(JdbcTemplate jdbc) {
        String usual = "`postrider schema print` has the migration, whose directory must be in spring.flyway.locations";
        ConnectionCallback<String> remedy = it -> InboxSchema.remedy(new Sql(it, database), bareName, usual);
        return "the table " + name() + " is missing, or this user may not use it; " + jdbc.execute(remedy);
    }

    /** Returns the first of these columns that the table lacks. A missing table lacks none. */
    public Optional<String> unknown(Set<String> columns) {
        return columns.stream().filter(column -> !types.isEmpty() && !types.containsKey(column)).findFirst();
    }

    /** Returns the column's type in lower case, or an empty string. */
    public String type(String column) {
        return types.getOrDefault(column, "");
    }

    /** Returns the most characters that a column takes. */
    public int length(String column) {
        if (own) {
            return OWN_LENGTHS.getOrDefault(column, Integer.MAX_VALUE);
        }
        var declared = SIZED_TEXT.matcher(type(column));
        return declared.matches() ? Integer.parseInt(declared.group(1)) : Integer.MAX_VALUE;
    }

    public static String identifier(String name) {
        Assert.isTrue(name != null && IDENTIFIER.matcher(name).matches(),
                "a table or column name may have only letters, digits and '_'");
        return name;
    }

    private static String lower(ResultSet row, int column) throws SQLException {
        return row.getString(column).toLowerCase(Locale.ROOT);
    }
}
