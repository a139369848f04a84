package io.github.postrider.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;

import io.github.postrider.spring.internal.base.Database;
import java.time.Instant;
import java.util.Arrays;
import java.util.Map;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

class OutboxEventTest {
    @Test
    void isAValueThatPrintsNoPayload() {
        OutboxEvent event = event("hush");
        assertThat(event).isEqualTo(event("hush")).hasSameHashCodeAs(event("hush")).isNotEqualTo(event("other"));
        Stream.<UnaryOperator<OutboxEvent>>of(it -> it.key("x"), it -> it.header("a", "x"), it -> it.notBefore(null))
                .forEach(change -> assertThat(change.apply(event("hush"))).isNotEqualTo(event));
        assertThat(Arrays.asList(event.aggregateType(), event.aggregateId(), event.type(), event.key(), event.topic(),
                event.headers(), event.notBefore()))
                .containsExactly("Order", "1", "Paid", "k", null, Map.of("a", "hush"), Instant.EPOCH);
        assertThat(event.toString()).contains("Paid of Order 1").doesNotContain("hush");
    }

    @ParameterizedTest
    @MethodSource("io.github.postrider.spring.Servers#databases")
    void unknownColumnLeavesTheTransactionUsableAndANewOneIsFound(Database database) {
        var service = Service.shared(database);
        Outbox own = service.outbox().withTable("outbox_events");
        Runnable write = () -> own.write("Order", "1", "Paid", null, Map.of("tenant", "eu"));
        service.inTransaction(() -> {
            assertThatIllegalArgumentException().isThrownBy(write::run).withMessageContaining("tenant is not a column");
            service.openAccount("ada");
        });
        service.jdbc().execute("ALTER TABLE outbox_events ADD tenant TEXT");
        try {
            service.inTransaction(write);
            assertThat(service.committed("SELECT tenant FROM outbox_events")).containsExactly("eu");
        } finally {
            service.jdbc().execute("ALTER TABLE outbox_events DROP COLUMN tenant");
        }
    }

    private static OutboxEvent event(String payload) {
        return OutboxEvent.of("Order", "1", "Paid", payload.getBytes(UTF_8)).key("k").header("a", "hush")
                .notBefore(Instant.EPOCH);
    }
}
