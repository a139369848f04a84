package example.shop;

import io.github.postrider.spring.Outbox;
import java.math.BigDecimal;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.Transactional;

/** Writes an order and its event in one transaction. The relay publishes the event. */
@Service
class OrderService {
    private static final Logger log = LoggerFactory.getLogger(OrderService.class);
    private static final BigDecimal LIMIT = new BigDecimal("10000.00");

    /** Unchecked, because by default {@code @Transactional} commits after a checked exception. */
    static class OverLimitException extends RuntimeException {
        OverLimitException() {
            super("amount is above the limit of " + LIMIT);
        }
    }

    private final JdbcClient jdbc;
    private final Outbox outbox;

    OrderService(JdbcClient jdbc, Outbox outbox) {
        this.jdbc = jdbc;
        this.outbox = outbox;
    }

    /** Returns the event id. */
    @Transactional
    public String place(Order order) {
        // The order comes first: its row lock keeps the events of one key in commit order.
        jdbc.sql("INSERT INTO orders (order_no, customer, amount) VALUES (?, ?, ?)")
                .params(order.orderNo(), order.customer(), order.amount())
                .update();

        String eventId = outbox.write("Order", order.orderNo(), "OrderCreated", order);
        log.info("writing event {} for order {}", eventId, order.orderNo());

        // Checked last on purpose, to show that a rollback removes the event too.
        if (order.amount().compareTo(LIMIT) > 0) {
            log.info("rolling back event {}", eventId);
            throw new OverLimitException();
        }
        return eventId;
    }
}
