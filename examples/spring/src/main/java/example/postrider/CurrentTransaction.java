package example.postrider;

import java.sql.Connection;
import java.sql.SQLException;
import javax.sql.DataSource;
import org.springframework.jdbc.datasource.DataSourceUtils;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** The connection of this thread's transaction, under a JDBC or a JPA transaction manager, which also closes it. */
record CurrentTransaction(Connection connection, boolean postgres) {
    static CurrentTransaction on(DataSource dataSource) throws SQLException {
        // An active transaction is not enough, because it may belong to Kafka or to another database.
        if (TransactionSynchronizationManager.isActualTransactionActive()
                && TransactionSynchronizationManager.hasResource(dataSource)) {
            Connection connection = DataSourceUtils.getConnection(dataSource);
            if (!connection.getAutoCommit()) {
                String product = connection.getMetaData().getDatabaseProductName();
                return new CurrentTransaction(connection, product.equals("PostgreSQL"));
            }
        }
        throw new IllegalTransactionStateException(
                "no database transaction is active; use @Transactional, with the DataSource's transaction manager");
    }
}
