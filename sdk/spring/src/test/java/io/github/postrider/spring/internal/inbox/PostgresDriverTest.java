package io.github.postrider.spring.internal.inbox;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assumptions.assumeThat;

import io.github.postrider.spring.Servers;
import io.github.postrider.spring.Servers.Scratch;
import io.github.postrider.spring.internal.backlog.Delivery.InboxRow;
import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.Sql;
import java.sql.SQLException;
import java.time.Instant;
import org.junit.jupiter.api.Test;

/** If the driver loses these, nothing is lost, but each event silently costs another query. */
class PostgresDriverTest {
    @Test
    void driverStillTellsTheStateOfItsTransaction() throws SQLException {
        try (Scratch database = Servers.create(Database.POSTGRES);
                var connection = database.jdbc().getDataSource().getConnection()) {
            connection.setAutoCommit(false);
            var sql = new Sql(connection, Database.POSTGRES);
            sql.texts("SELECT " + PostgresTransaction.SET_FLAG);
            assumeThat(connection.getMetaData().getDatabaseMajorVersion()).isGreaterThanOrEqualTo(14);
            // A query would fail on this transaction id.
            assertThat(new PostgresTransaction(sql).isIntact(new InboxRow(Instant.EPOCH, "999999999999", "off")))
                    .isTrue();
        }
    }
}
