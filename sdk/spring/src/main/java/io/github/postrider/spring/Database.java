package io.github.postrider.spring;

import java.sql.Connection;
import java.sql.SQLException;
import java.time.Instant;
import java.time.LocalDateTime;
import java.time.ZoneOffset;

/** The kinds of database, and how Postrider's tables hold a time in each. H2 is only for a service's tests. */
enum Database {
    POSTGRES, MYSQL, MARIADB, H2;

    static Database of(Connection connection) throws SQLException {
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

    boolean isMySqlOrMariaDb() {
        return this == MYSQL || this == MARIADB;
    }

    /** Returns a parameter that no driver converts to the JVM's zone. */
    Object inUtc(Instant time) {
        return switch (this) {
            case POSTGRES -> time.toString();
            case H2 -> time.atOffset(ZoneOffset.UTC);
            case MYSQL, MARIADB -> LocalDateTime.ofInstant(time, ZoneOffset.UTC);
        };
    }
}
