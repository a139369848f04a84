package io.github.postrider.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.catchThrowableOfType;

import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.Sql;
import io.github.postrider.spring.internal.inbox.Grants;
import java.sql.DriverManager;
import java.sql.SQLException;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

class GrantsTest {
    @ParameterizedTest
    @MethodSource("io.github.postrider.spring.Servers#databases")
    void printedStatementsAreEnough(Database kind) throws SQLException {
        var database = Service.shared(kind).database();
        boolean postgres = kind == Database.POSTGRES;
        String user = Servers.uniqueName();
        database.jdbc().execute("CREATE USER " + user + (postgres ? " PASSWORD '" : " IDENTIFIED BY '") + user + "'");
        database.jdbc().execute("GRANT SELECT ON effects TO " + user);
        String url = database.jdbcUrl().replaceFirst("user=[^&]*&password=[^&]*", "user=" + user + "&password=" + user);
        try (var connection = DriverManager.getConnection(url)) {
            var sql = new Sql(connection, kind);
            for (String table : new String[] {"inbox_events", "inbox_horizon", "inbox_parked", "inbox_watermarks"}) {
                if (table.equals("inbox_watermarks")) {
                    Grants.check(sql, false);
                }
                String message = catchThrowableOfType(Failure.class, () -> Grants.check(sql, true)).getMessage();
                assertThat(message).contains(" ON " + table + " TO ");
                database.jdbc().execute(message.substring(message.indexOf("GRANT")));
            }
            Grants.check(sql, true);
        } finally {
            database.jdbc().execute((postgres ? "DROP OWNED BY " + user + "; " : "") + "DROP USER " + user);
        }
    }
}
