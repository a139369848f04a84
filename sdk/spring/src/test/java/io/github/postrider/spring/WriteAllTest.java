package io.github.postrider.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;

import io.github.postrider.spring.Service.Stack;
import io.github.postrider.spring.internal.base.Database;
import jakarta.persistence.EntityManagerFactory;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.stream.IntStream;
import org.hibernate.SessionFactory;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import shop.Account;
import shop.Accounts;

class WriteAllTest {
    private static final String DATABASES = "io.github.postrider.spring.Servers#databases";

    private static OutboxEvent event(int n) {
        return OutboxEvent.of("Order", "" + n, "Placed", Map.of("n", n));
    }

    @ParameterizedTest
    @MethodSource(DATABASES)
    void eventsKeepTheirOrderAndValuesAcrossStatements(Database database) {
        Service service = Service.shared(database);
        var events = new ArrayList<>(IntStream.range(0, 900).mapToObj(WriteAllTest::event).toList());
        events.get(1).key("own").header("a", "b");
        events.get(2).notBefore(Instant.now().plusSeconds(3600));
        events.set(3, OutboxEvent.of("Order", "3", "Deleted", null));
        events.set(500, OutboxEvent.of("Order", "500", "Large", Map.of("text", "x".repeat(600_000))));
        var ids = new ArrayList<String>();
        service.inTransaction(() -> {
            ids.addAll(service.outbox().writeAll(events));
            assertThat(service.outbox().writeAll(List.of())).isEmpty();
        });
        assertThat(service.committed("SELECT event_id FROM outbox_events ORDER BY id")).isEqualTo(ids).hasSize(900);
        Map.of("message_key = 'own' AND headers IS NOT NULL", "1", "next_retry_at IS NOT NULL", "2",
                "payload IS NULL", "3", "LENGTH(payload) > 600000", "500").forEach((condition, id) -> assertThat(
                        service.committed("SELECT aggregate_id FROM outbox_events WHERE " + condition))
                        .containsExactly(id));
    }

    @ParameterizedTest
    @MethodSource(DATABASES)
    void invalidEventIsNamedAndNoneIsWritten(Database database) {
        Service service = Service.shared(database);
        service.inTransaction(() -> {
            assertThatIllegalArgumentException()
                    .isThrownBy(() -> service.outbox().writeAll(List.of(event(0), event(1).topic("a b"))))
                    .withMessageStartingWith("events[1]: the topic is not a valid name");
            service.outbox().writeAll(List.of(event(2)));
        });
        assertThat(service.committed("SELECT aggregate_id FROM outbox_events")).containsExactly("2");
    }

    @ParameterizedTest
    @MethodSource("io.github.postrider.spring.Service#jpaStacks")
    void entitiesAreFlushedOnceBeforeAllEvents(Stack stack) {
        Service service = Service.shared(stack);
        var statistics = service.bean(EntityManagerFactory.class).unwrap(SessionFactory.class).getStatistics();
        statistics.setStatisticsEnabled(true);
        service.inTransaction(() -> {
            service.bean(Accounts.class).saveAll(IntStream.range(0, 50).mapToObj(n -> new Account("a" + n)).toList());
            statistics.clear();
            service.outbox().writeAll(IntStream.range(0, 50).mapToObj(WriteAllTest::event).toList());
            assertThat(statistics.getFlushCount()).isOne();
            assertThat(statistics.getEntityInsertCount()).isEqualTo(50);
        });
        assertThat(service.eventTypes()).hasSize(50);
    }
}
