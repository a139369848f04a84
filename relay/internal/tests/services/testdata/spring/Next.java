package example.shop;

import io.github.postrider.spring.EventHandler;
import io.github.postrider.spring.PermanentException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.function.Consumer;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Profile;
import org.springframework.dao.DataAccessException;
import org.springframework.jdbc.core.JdbcTemplate;

/** The shop's next release, with one new type and several faulty handlers. Run with --spring.profiles.active=next. */
@Configuration
@Profile("next")
class Next {
    private final CustomerTotals totals;
    private final JdbcTemplate jdbc;

    Next(CustomerTotals totals, JdbcTemplate jdbc) {
        this.totals = totals;
        this.jdbc = jdbc;
    }

    @Bean
    EventHandler<Order> orderAmended() {
        return addAndThen("OrderAmended", order -> {});
    }

    @Bean
    EventHandler<Order> orderRejected() {
        return addAndThen("OrderRejected", order -> {
            throw new PermanentException("rejected the order of " + order.customer());
        });
    }

    @Bean
    EventHandler<Order> orderCrashed() {
        return addAndThen("OrderCrashed", order -> {
            throw new IllegalStateException("crashed on the order of " + order.customer());
        });
    }

    @Bean
    EventHandler<Order> orderMuffled() {
        return addAndThen("OrderMuffled", order -> {
            try {
                jdbc.execute("SELECT * FROM no_such_table");
            } catch (DataAccessException e) {
                // PostgreSQL has now aborted the transaction, whereas MySQL has failed only the statement.
            }
        });
    }

    @Bean
    EventHandler<Order> orderUndone() {
        return addAndThen("OrderUndone", order -> jdbc.execute("ROLLBACK"));
    }

    /** A stored procedure or DDL can commit the inbox row early. What follows must not be lost. */
    @Bean
    EventHandler<Order> orderRushed() {
        return new EventHandler<>("OrderRushed", Order.class, event -> {
            jdbc.execute("COMMIT");
            totals.add(event.payload());
        });
    }

    /** It hangs after its change, for as long as a file exists. */
    @Bean
    EventHandler<Order> orderStuck() {
        return new EventHandler<>("OrderStuck", Order.class, event -> {
            totals.add(event.payload());
            while (Files.exists(Path.of(System.getenv("STUCK_FILE")))) {
                Thread.sleep(100);
            }
        });
    }

    private EventHandler<Order> addAndThen(String type, Consumer<Order> next) {
        return new EventHandler<>(type, Order.class, event -> {
            totals.add(event.payload());
            next.accept(event.payload());
        });
    }
}
