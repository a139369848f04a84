package io.github.postrider.spring;

import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;

/** Runs the consumer's own statements on a transaction's connection, without the service's JdbcTemplate settings. */
record Sql(Connection connection, Database database, int timeoutSeconds) {
    interface Work<T> {
        T run(Sql sql) throws SQLException;
    }

    /** Runs work in a transaction of its own, and throws a Failure for which no event is at fault. */
    interface Apart {
        <T> T run(Work<T> work);
    }

    /** Restores a setting. Its own failure does not hide that of the work. */
    interface Undo extends AutoCloseable {
        @Override
        void close() throws SQLException;
    }

    Sql(Connection connection, Database database) {
        this(connection, database, 0);
    }

    int update(String statement, Object... parameters) throws SQLException {
        try (var prepared = prepare(statement, parameters)) {
            return prepared.executeUpdate();
        }
    }

    /** Returns the first column of each row. */
    List<String> texts(String query, Object... parameters) throws SQLException {
        try (var prepared = prepare(query, parameters); var rows = prepared.executeQuery()) {
            var texts = new ArrayList<String>();
            while (rows.next()) {
                texts.add(rows.getString(1));
            }
            return texts;
        }
    }

    PreparedStatement prepare(String statement, Object... parameters) throws SQLException {
        var prepared = connection.prepareStatement(statement);
        if (timeoutSeconds > 0) {
            prepared.setQueryTimeout(timeoutSeconds);
        }
        for (int i = 0; i < parameters.length; i++) {
            prepared.setObject(i + 1, parameters[i]);
        }
        return prepared;
    }
}
