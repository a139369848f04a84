package example.shop;

import com.fasterxml.jackson.annotation.JsonFormat;
import java.math.BigDecimal;
import org.springframework.core.env.Environment;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.stereotype.Repository;

/** What the consumer has applied. Adding is not idempotent: without the inbox, a redelivery would count twice. */
@Repository
class CustomerTotals {
    record Total(String customer, long orders, @JsonFormat(shape = JsonFormat.Shape.STRING) BigDecimal spent) {}

    private final JdbcClient jdbc;
    private final String upsert;

    CustomerTotals(JdbcClient jdbc, Environment environment) {
        this.jdbc = jdbc;
        String onConflict = environment.matchesProfiles("postgresql")
                ? "ON CONFLICT (customer) DO UPDATE SET"
                : "ON DUPLICATE KEY UPDATE";
        upsert = """
                INSERT INTO customer_totals (customer, orders, spent) VALUES (:customer, 1, :amount) %s
                orders = customer_totals.orders + 1, spent = customer_totals.spent + :amount""".formatted(onConflict);
    }

    public void add(Order order) {
        jdbc.sql(upsert)
                .param("customer", order.customer())
                .param("amount", order.amount())
                .update();
    }

    public Total of(String customer) {
        return jdbc.sql("SELECT customer, orders, spent FROM customer_totals WHERE customer = ?")
                .param(customer)
                .query(Total.class)
                .optional()
                .orElse(new Total(customer, 0, new BigDecimal("0.00")));
    }
}
