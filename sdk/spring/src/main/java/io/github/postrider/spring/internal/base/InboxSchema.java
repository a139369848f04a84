package io.github.postrider.spring.internal.base;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.Objects;

/** Knows where the inbox's tables are, so that no search_path or USE of a handler diverts their statements. */
public final class InboxSchema {
    /** It is postrider.schema, or null. */
    public final String configured;
    private volatile String prefix;

    public InboxSchema(String configured) {
        this.configured = configured;
    }

    /** Asks the first connection that sees the inbox. On MySQL, that does not start its snapshot. */
    public Sql on(Connection connection, Database database, int timeoutSeconds) throws SQLException {
        if (prefix == null && (configured != null || database == Database.H2)) {
            prefix = database.prefix(configured);
        } else if (prefix == null) {
            String query = database.isMySqlOrMariaDb() ? "SELECT DATABASE()" : "SELECT nspname FROM pg_namespace "
                    + "JOIN pg_class c ON relnamespace = pg_namespace.oid WHERE c.oid = to_regclass('inbox_events')";
            new Sql(connection, database, timeoutSeconds, "").texts(query).stream().filter(Objects::nonNull)
                    .forEach(schema -> prefix = database.prefix(schema));
        }
        return new Sql(connection, database, timeoutSeconds, Objects.requireNonNullElse(prefix, ""));
    }

    /** Returns how to reach a missing table if it is in another schema, or else the usual remedy. */
    public static String remedy(Sql sql, String table, String usual) throws SQLException {
        List<String> schemas = sql.texts("SELECT table_schema FROM information_schema.tables "
                + "WHERE LOWER(table_name) = LOWER(?) ORDER BY 1 LIMIT 3", table);
        return schemas.isEmpty() ? usual : "it is in the schema " + String.join(" and ", schemas)
                + "; if that is this service's, set postrider.schema to it. Otherwise " + usual;
    }
}
