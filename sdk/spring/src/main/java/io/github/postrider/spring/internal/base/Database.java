package io.github.postrider.spring.internal.base;

import java.sql.Connection;
import java.sql.SQLException;
import java.time.Instant;
import java.time.ZoneOffset;
import java.time.format.DateTimeFormatter;
import java.util.Locale;

/** The kinds of database, and how Postrider's tables hold a time in each. H2 is only for a service's tests. */
public enum Database {
    POSTGRES, MYSQL, MARIADB, H2;

    private static final DateTimeFormatter MYSQL_TIME =
            DateTimeFormatter.ofPattern("uuuu-MM-dd HH:mm:ss.SSSSSS", Locale.ROOT).withZone(ZoneOffset.UTC);

    public static Database of(Connection connection) throws SQLException {
        var server = connection.getMetaData();
        String product = server.getDatabaseProductName();
        return switch (product) {
            case "PostgreSQL" -> POSTGRES;
            // Connector/J calls every server MySQL.
            case "MySQL", "MariaDB" -> server.getDatabaseProductVersion().contains("MariaDB") ? MARIADB : MYSQL;
            case "H2" -> H2;
            default -> throw new IllegalStateException(
                    "the starter does not support " + product + "; use PostgreSQL, MySQL or MariaDB, and H2 in tests");
        };
    }

    public boolean isMySqlOrMariaDb() {
        return this == MYSQL || this == MARIADB;
    }

    /** Returns what precedes a table's name in a schema, which may be null. H2 folds the case within backticks. */
    public String prefix(String schema) {
        String mark = this == POSTGRES ? "\"" : "`";
        return schema == null ? "" : mark + schema.replace(mark, mark + mark) + mark + ".";
    }

    /** Returns a parameter that no driver converts to the JVM's zone, or cuts to seconds as Connector/J can. */
    public Object inUtc(Instant time) {
        return switch (this) {
            case POSTGRES -> time.toString();
            case H2 -> time.atOffset(ZoneOffset.UTC);
            case MYSQL, MARIADB -> MYSQL_TIME.format(time);
        };
    }
}
