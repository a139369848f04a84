package shop;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.postrider.spring.Outbox;
import io.github.postrider.spring.OutboxEvent;
import io.github.postrider.spring.PermanentException;
import io.github.postrider.spring.PostriderConsumer;
import io.github.postrider.spring.test.TestEvents;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.test.context.jdbc.Sql;
import org.springframework.transaction.annotation.Transactional;
import shop.Points.Earned;

/** A service's own tests, on H2 and with only the public API. */
@SpringBootTest(properties = {"postrider.group=points", "postrider.topics=Account-events"})
@Sql(statements = {"DELETE FROM outbox_events", "DELETE FROM inbox_events", "DELETE FROM accounts"})
class ServiceTest {
    @Autowired
    private Points points;
    @Autowired
    private Accounts accounts;
    @Autowired
    private Outbox outbox;
    @Autowired
    private TestEvents events;

    @Test
    void consumerDoesNotStartOnH2(@Autowired PostriderConsumer consumer) {
        assertThat(consumer.status().running()).isFalse();
        assertThat(consumer.status().error()).contains("H2");
    }

    @Test
    void eventIsListedAndAppliedOnceForEachGroup() {
        accounts.save(new Account("ada"));
        points.earn("ada", 20);

        assertThat(events.written()).singleElement().satisfies(event -> {
            assertThat(List.of(event.type(), event.key())).containsExactly("Earned", "ada");
            assertThat(event.payload()).asString().isEqualTo("{\"account_id\":\"ada\",\"points\":20}");
        });
        assertThat(events.written("Earned", Earned.class)).containsExactly(new Earned("ada", 20));
        assertThat(events.deliver()).isOne();
        assertThat(events.deliver()).isZero();
        assertThat(pointsOf("ada")).isEqualTo(20);
        assertThat(events.deliver("another")).isOne();
        assertThat(pointsOf("ada")).isEqualTo(40);
    }

    @Test
    @Transactional
    void theSameWorksInATestsTransaction() {
        eventIsListedAndAppliedOnceForEachGroup();
    }

    @Test
    void handlersExceptionReachesTheTestAndUndoesOnlyItsEvent() {
        accounts.save(new Account("ada"));
        points.earn("ada", 60);
        points.earn("ada", 50);

        assertThatThrownBy(events::deliver).isInstanceOf(ArithmeticException.class);
        assertThat(pointsOf("ada")).isEqualTo(60);

        Account account = accounts.findById("ada").orElseThrow();
        account.points = 0;
        accounts.save(account);
        assertThat(events.deliver()).isOne();
        assertThat(pointsOf("ada")).isEqualTo(50);
    }

    @Test
    @Transactional
    void aSavepointUndoesTheEventInATestsTransaction() {
        handlersExceptionReachesTheTestAndUndoesOnlyItsEvent();
    }

    @Test
    void permanentFailureIsThrownAsItIs() {
        points.earn("nobody", 1);
        assertThatThrownBy(events::deliver).isInstanceOf(PermanentException.class);
    }

    @Test
    void invalidPayloadSaysWhy() {
        points.earn("ada", -1);
        assertThatThrownBy(events::deliver).hasMessageContainingAll("the payload is invalid", "points");
    }

    @Test
    @Transactional
    void eventsOfHandlersAreDeliveredButNotThoseWithoutAHandlerOrNotDue() {
        accounts.save(new Account("ada"));
        outbox.write("Import", "1", "Imported", List.of(new Earned("ada", 1), new Earned("ada", 2)));
        outbox.write("Account", "ada", "Viewed", Map.of());
        outbox.write(OutboxEvent.of("Account", "ada", "Earned", new Earned("ada", 50))
                .key("Account-ada").header("path", "a/\"b\"").notBefore(Instant.now().plusSeconds(60)));

        assertThat(events.deliver()).isEqualTo(3);
        assertThat(pointsOf("ada")).isEqualTo(3);
        assertThat(events.written()).hasSize(5).element(2).satisfies(scheduled -> {
            assertThat(scheduled.key()).isEqualTo("Account-ada");
            assertThat(scheduled.headers()).isEqualTo(Map.of("path", "a/\"b\""));
        });
    }

    @Test
    @Transactional
    void endlessChainOfEventsIsReported() {
        outbox.write("Account", "echo", "Echo", new Earned("ada", 1));
        assertThatThrownBy(events::deliver).hasMessageContaining("end that cycle");
    }

    private int pointsOf(String account) {
        return accounts.findById(account).orElseThrow().points;
    }
}
