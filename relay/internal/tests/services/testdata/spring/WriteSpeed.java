package example.shop;

import io.github.postrider.spring.Outbox;
import io.github.postrider.spring.OutboxEvent;
import java.math.BigDecimal;
import java.util.List;
import java.util.UUID;
import java.util.stream.IntStream;
import org.springframework.boot.CommandLineRunner;
import org.springframework.context.annotation.Profile;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.stereotype.Component;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.util.Assert;
import tools.jackson.databind.json.JsonMapper;

/** Prints the median seconds of the driver's batch insert and of writeAll, for BenchmarkWriters. */
@Component
@Profile("write-speed")
record WriteSpeed(Outbox outbox, JdbcTemplate jdbc, TransactionTemplate transactions, JsonMapper json)
        implements CommandLineRunner {
    private static final int WARM_UP_EVENTS = 100_000;
    private static final int ROUNDS = 5;

    @Override
    public void run(String... arguments) {
        List<Order> orders = IntStream.range(0, Integer.parseInt(System.getenv("EVENTS")))
                .mapToObj(n -> new Order("o" + n, "c" + n % 1000, new BigDecimal("19.99"))).toList();
        Runnable driver = () -> jdbc.batchUpdate("INSERT INTO outbox_events "
                + "(event_id, aggregate_type, aggregate_id, event_type, payload) VALUES (?, ?, ?, ?, ?)",
                orders.stream().map(it -> new Object[] {UUID.randomUUID().toString(), "Order", it.orderNo(),
                    "OrderCreated", json.writeValueAsBytes(it)}).toList());
        Runnable library = () -> outbox.writeAll(
                orders.stream().map(it -> OutboxEvent.of("Order", it.orderNo(), "OrderCreated", it)).toList());
        List<double[]> rounds = IntStream.range(0, WARM_UP_EVENTS / orders.size() + ROUNDS)
                .mapToObj(n -> new double[] {time(driver, orders.size()), time(library, orders.size())}).toList();
        System.out.println("seconds: " + median(rounds, 0) + " " + median(rounds, 1));
    }

    private double time(Runnable write, int events) {
        long began = System.nanoTime();
        transactions.executeWithoutResult(status -> write.run());
        double seconds = (System.nanoTime() - began) / 1e9;
        long rows = jdbc.queryForObject("SELECT count(*) FROM outbox_events", Long.class);
        Assert.state(rows == events, "rows are missing");
        jdbc.execute("TRUNCATE outbox_events");
        return seconds;
    }

    private static double median(List<double[]> rounds, int column) {
        return rounds.stream().skip(rounds.size() - ROUNDS).mapToDouble(round -> round[column]).sorted()
                .toArray()[ROUNDS / 2];
    }
}
