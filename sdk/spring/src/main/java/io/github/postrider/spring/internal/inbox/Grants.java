package io.github.postrider.spring.internal.inbox;

import io.github.postrider.spring.internal.base.DatabaseError;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.Failure.Kind;
import io.github.postrider.spring.internal.base.InboxSchema;
import io.github.postrider.spring.internal.base.Sql;
import java.sql.SQLException;

/** Checks that the consumer can use its tables, with statements that change nothing. */
public final class Grants {
    private static final String INSERT = "INSERT INTO %1$s SELECT * FROM %1$s p WHERE 1 = 0";

    private Grants() {}

    public static Void check(Sql sql, boolean positions) throws SQLException {
        boolean mysql = sql.database().isMySqlOrMariaDb();
        check(sql, "inbox_events", "SELECT, INSERT", INSERT);
        check(sql, "inbox_horizon", "SELECT", "SELECT horizon FROM %s WHERE 1 = 0");
        check(sql, "inbox_parked", "SELECT, INSERT, DELETE" + (mysql ? ", UPDATE" : ""),
                INSERT + (mysql ? " ON DUPLICATE KEY UPDATE inbox_parked.topic = ''" : ""),
                Sql.EMPTY_WRITE);
        if (positions) {
            check(sql, "inbox_watermarks", "SELECT, INSERT, UPDATE", INSERT,
                    "UPDATE %s SET version = version, updated_at = updated_at WHERE 1 = 0");
        }
        return null;
    }

    private static void check(Sql sql, String table, String privileges, String... statements) throws SQLException {
        for (String statement : statements) {
            try (var prepared = sql.prepare(statement.formatted(table))) {
                prepared.execute();
            } catch (SQLException e) {
                var error = new DatabaseError(e);
                if (error.code().matches("SQLSTATE 42P01|MySQL 1146")) {
                    recover(sql);
                    String usual = "run postrider schema apply --only inbox";
                    throw new Failure(Kind.UNAVAILABLE, "the table " + table + " is missing; "
                            + (table.equals("inbox_events") ? InboxSchema.remedy(sql, table, usual) : usual));
                }
                if (error.lacksGrant()) {
                    recover(sql);
                    throw new Failure(Kind.UNAVAILABLE,
                            "a privilege is missing; run GRANT " + privileges + " ON " + table + " TO " + user(sql));
                }
                throw e;
            }
        }
    }

    /** PostgreSQL answers nothing more in a transaction that has failed. */
    private static void recover(Sql sql) throws SQLException {
        if (!sql.connection().getAutoCommit()) {
            sql.connection().rollback();
        }
    }

    private static String user(Sql sql) throws SQLException {
        return !sql.database().isMySqlOrMariaDb() ? sql.texts("SELECT quote_ident(current_user)").get(0) : "`"
                + sql.texts("SELECT current_user()").get(0).replace("`", "``").replaceFirst("@(?!.*@)", "`@`") + "`";
    }
}
