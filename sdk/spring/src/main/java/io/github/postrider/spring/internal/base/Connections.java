package io.github.postrider.spring.internal.base;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;

/** Reaches the driver's connection behind a pool's. */
public final class Connections {
    // Some pools answer unwrap(Connection.class) with their own wrapper, which is new for each borrower.
    private static final List<Class<?>> DRIVERS = Libraries.classes("org.postgresql.core.BaseConnection",
                    "com.mysql.cj.jdbc.JdbcConnection", "org.mariadb.jdbc.Connection").toList();

    private Connections() {}

    public static Connection physical(Connection connection) throws SQLException {
        for (Class<?> driver : DRIVERS) {
            if (connection.isWrapperFor(driver)) {
                return (Connection) connection.unwrap(driver);
            }
        }
        return connection.unwrap(Connection.class);
    }

    /** A pool keeps a connection that is read-only, or leads to the former primary, until it finds it closed. */
    public static void discard(Connection connection) {
        try {
            physical(connection).close();
        } catch (SQLException | RuntimeException e) {
            Loggers.named("Connections").debug("cannot close a connection: {}", e.getClass().getName());
        }
    }
}
