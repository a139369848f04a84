package io.github.postrider.spring.internal.inbox;

import io.github.postrider.spring.internal.backlog.Delivery.InboxRow;
import io.github.postrider.spring.internal.base.Libraries;
import io.github.postrider.spring.internal.base.Sql;
import java.lang.reflect.Method;
import java.sql.SQLException;
import java.util.Objects;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/**
 * Finds out whether a handler has ended the inbox's transaction on PostgreSQL, mostly without a query.
 *
 * <p>The driver's state is not enough, because it begins another transaction unasked. So the inbox's INSERT also sets
 * a flag: a setting that means nothing to a running transaction, ends with it, and is reported to the driver from
 * PostgreSQL 14 on.
 */
record PostgresTransaction(Sql sql) {
    private static final String FLAG = "default_transaction_read_only";
    static final String SET_FLAG = "set_config('" + FLAG + "', 'on', true)";

    private static final Method STATUS = driverMethod("getParameterStatus", String.class);
    private static final Method STATE = driverMethod("getTransactionState");

    /** Returns "on" or "off", or null if the driver or the server does not say. */
    String flag() throws SQLException {
        return ask(STATUS, FLAG);
    }

    /** This can miss an end, so only isIntact proves that there was none. */
    boolean hasEnded(InboxRow row) throws SQLException {
        return "off".equals(row.flagBefore()) && "off".equals(flag());
    }

    /** Reports whether the row has been committed, or will be by a COMMIT. */
    boolean isIntact(InboxRow row) throws SQLException {
        if ("off".equals(row.flagBefore()) && "on".equals(flag()) && "OPEN".equals(ask(STATE))) {
            return true;
        }
        // This needs no table, for which a handler's SET LOCAL ROLE could have taken the privilege.
        return !sql.texts("SELECT pg_catalog.pg_xact_status(CAST(? AS xid8))", row.transaction()).contains("aborted");
    }

    /** A COMMIT has to read such a cursor, and so fails. */
    void forbidCommit() throws SQLException {
        sql.update("DECLARE postrider_batch CURSOR WITH HOLD FOR SELECT 1 / CAST(floor(random()) AS int)");
    }

    void allowCommit() throws SQLException {
        sql.update("CLOSE postrider_batch");
    }

    private String ask(Method method, Object... arguments) throws SQLException {
        if (method == null || !sql.connection().isWrapperFor(method.getDeclaringClass())) {
            return null;
        }
        Object driver = sql.connection().unwrap(method.getDeclaringClass());
        return Objects.toString(ReflectionUtils.invokeMethod(method, driver, arguments), null);
    }

    private static Method driverMethod(String name, Class<?>... parameters) {
        return Libraries.classes("org.postgresql.core.BaseConnection").findFirst()
                .map(driver -> ClassUtils.getMethodIfAvailable(driver, name, parameters)).orElse(null);
    }
}
