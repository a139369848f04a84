package manual;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.postrider.spring.Outbox;
import io.github.postrider.spring.OutboxEvent;
import io.github.postrider.spring.PermanentException;
import io.github.postrider.spring.RetryAfterException;
import io.github.postrider.spring.test.TestEvents;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import manual.Shop.OrderPlaced;
import manual.Shop.OrderShipped;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.dao.DuplicateKeyException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.test.context.jdbc.Sql;
import org.springframework.transaction.annotation.Transactional;

@Tag("wide")
@SpringBootTest(properties = {"postrider.group=inventory", "postrider.topics=Order-events",
    "spring.flyway.enabled=false", "spring.jpa.hibernate.ddl-auto=create"})
@Sql(statements = "CREATE TABLE IF NOT EXISTS stock AS SELECT 'TEA' AS sku, 0 AS reserved")
@Transactional
class ManualTest {
    @SpringBootApplication
    static class Application {}

    @Autowired
    private Shop shop;
    @Autowired
    private Orders orders;
    @Autowired
    private Outbox outbox;
    @Autowired
    private TestEvents events;

    @Test
    void orderReservesItsStock(@Autowired JdbcTemplate jdbc) {
        shop.placeOrder(new OrderPlaced("42", "TEA"));
        assertThat(events.written("OrderPlaced", OrderPlaced.class)).hasSize(1);
        assertThat(events.deliver()).isEqualTo(1);
        assertThat(jdbc.queryForObject("SELECT reserved FROM stock", Integer.class)).isOne();
    }

    @Test
    void changesAndManyEventsAreWrittenInOrder() {
        orders.save(new Order("7", "TEA"));
        shop.change("7", "POT");
        shop.expire(List.of("8", "9"));
        assertThat(events.written()).extracting(TestEvents.Written::key).containsExactly("7", "8", "9");
        assertThat(events.written().get(0).payload()).asString().contains("\"sku\":\"POT\"");
    }

    @Test
    void repeatedIdIsADuplicateKey() {
        var event = OutboxEvent.of("Order", "7", "T", Map.of()).column("event_id", "e");
        outbox.write(event);
        assertThatThrownBy(() -> outbox.write(event)).isInstanceOf(DuplicateKeyException.class);
    }

    @Test
    void onlyTheReminderThatIsNotCanceledArrives() {
        Order order = orders.save(new Order("7", "TEA"));
        shop.remind(order);
        assertThat(shop.pay(order)).isTrue();
        shop.remind(order);
        assertThat(events.deliver()).isZero();
        assertThat(events.deliverUntil(Instant.now().plus(Duration.ofDays(2)))).isEqualTo(1);
    }

    @Test
    void handlerChoosesItsFailure() {
        assertThatThrownBy(() -> shop.answer(Map.of("status", 429))).isInstanceOf(RetryAfterException.class);
        assertThatThrownBy(() -> shop.answer(Map.of("status", 410))).isInstanceOf(PermanentException.class);
    }

    @Test
    void renamedFieldIsReadByEitherName() {
        outbox.write("Order", "7", "OrderShipped", Map.of("courier", "DHL"));
        outbox.write("Order", "7", "OrderShipped", Map.of("carrier", "DHL"));
        assertThat(events.written("OrderShipped", OrderShipped.class)).extracting(OrderShipped::shippedBy)
                .containsExactly("DHL", "DHL");
    }

    @Test
    void idsAndTypesComeFromOtherHeaders(@Autowired MessageHeaders decoder) {
        var record = new ConsumerRecord<byte[], byte[]>("billing", 0, 0, null, null);
        assertThat(decoder.id(record)).isNull();
        record.headers().add("message-id", "17".getBytes(UTF_8)).add("message-type", "Paid".getBytes(UTF_8));
        assertThat(List.of(decoder.id(record), decoder.type(record))).containsExactly("billing 17", "Paid");
    }
}
