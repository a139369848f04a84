package manual;

import io.github.postrider.spring.Outbox;
import io.github.postrider.spring.OutboxEvent;
import io.github.postrider.spring.PermanentException;
import io.github.postrider.spring.PostriderHandler;
import io.github.postrider.spring.RetryAfterException;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.Transactional;

/** The manual's short blocks. */
@Service
class Shop {
    record OrderPlaced(String no, String sku) {}

    record OrderShipped(String courier, String carrier) {
        String shippedBy() {
            return carrier != null ? carrier : courier; // Courier is the old name.
        }
    }

    @Autowired
    private Orders orders;
    @Autowired
    private Outbox outbox;
    @Autowired
    private JdbcTemplate jdbc;

    @Transactional
    public void placeOrder(OrderPlaced placed) {
        orders.save(new Order(placed.no(), placed.sku()));
        outbox.write("Order", placed.no(), "OrderPlaced", placed);
    }

    void change(String no, String sku) {
        Order order = orders.findLockedByNo(no).orElseThrow(); // It has @Lock(PESSIMISTIC_WRITE).
        order.sku = sku;
        outbox.write("Order", no, "OrderChanged", Map.of("sku", order.sku, "paid", order.paid));
    }

    void expire(List<String> expired) {
        outbox.writeAll(expired.stream()
                .map(no -> OutboxEvent.of("Order", no, "OrderExpired", Map.of("no", no))).toList());
    }

    void remind(Order order) {
        order.reminderId = outbox.write(OutboxEvent.of("Order", order.no, "PaymentReminder", Map.of("no", order.no))
                .notBefore(Instant.now().plus(Duration.ofDays(1))));
    }

    boolean pay(Order order) {
        order.paid = true;
        return outbox.cancel(order.reminderId);
    }

    @PostriderHandler("OrderPlaced")
    void reserve(OrderPlaced order) {
        jdbc.update("UPDATE stock SET reserved = reserved + 1 WHERE sku = ?", order.sku());
    }

    @PostriderHandler("PaymentReminder")
    void answer(Map<String, Object> reminder) {
        int status = (int) reminder.getOrDefault("status", 200);
        if (status == 429) {
            throw new RetryAfterException(Duration.ofMinutes(1));
        }
        if (status == 410) {
            throw new PermanentException("the account is closed");
        }
    }
}
