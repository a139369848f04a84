package io.github.postrider.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalStateException;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.postrider.spring.Service.Script;
import io.github.postrider.spring.Service.Stack;
import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.Sql;
import io.github.postrider.spring.test.TestEvents;
import java.time.Instant;
import java.time.ZoneId;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

class CancelTest {
    private static final String DATABASES = "io.github.postrider.spring.Servers#databases";

    @ParameterizedTest
    @MethodSource("io.github.postrider.spring.Service#stacks")
    void onlyAnUntriedEventThatIsNotDueIsCanceled(Stack stack) {
        var service = Service.shared(stack);
        Outbox outbox = service.outbox();
        service.inTransaction(() -> Stream.of(in(0, "due"), in(900, "soon"), in(60_000, "later"),
                in(60_000, "sending").column("status", "SENDING"), in(60_000, "retried").column("retry_count", 1),
                in(60_000, "failed").column("last_error", "x")).forEach(outbox::write));
        assertThatThrownBy(() -> service.inTransaction(() -> {
            assertThat(outbox.cancel("later")).isTrue();
            throw new ArithmeticException();
        })).isInstanceOf(ArithmeticException.class);
        service.inTransaction(() -> {
            assertThat(Arrays.asList("due", "soon", "sending", "retried", "failed", "missing", "", "a\0", null))
                    .noneMatch(outbox::cancel);
            assertThat(List.of(outbox.cancel("later"), outbox.cancel("later"))).containsExactly(true, false);
        });
        assertThat(service.committed("SELECT event_id FROM outbox_events")).hasSize(5).doesNotContain("later");
        assertThatThrownBy(() -> outbox.cancel("due")).hasMessageContaining("no transaction is active");
    }

    @ParameterizedTest
    @MethodSource(DATABASES)
    @Tag("wide")
    void eventThatBecomesDueWhileTheCancellationWaitsStays(Database database) throws Exception {
        var service = Service.shared(database);
        OutboxEvent event = in(3000, "e");
        service.inTransaction(() -> service.outbox().write(event));
        CompletableFuture<Void> refused;
        try (var holder = service.database().jdbc().getDataSource().getConnection()) {
            holder.setAutoCommit(false);
            new Sql(holder, database).texts("SELECT 1 FROM outbox_events FOR UPDATE");
            refused = CompletableFuture.runAsync(() ->
                    service.inTransaction(() -> assertThat(service.outbox().cancel("e")).isFalse()));
            OnKafka.await(() -> Instant.now().isAfter(event.notBefore()));
        }
        refused.get();
        assertThat(service.eventTypes()).hasSize(1);
    }

    @ParameterizedTest
    @MethodSource(DATABASES)
    void logOnlyModeIsRefusedAndTheTransactionGoesOn(Database database) {
        var service = Service.shared(database);
        service.database().jdbc().execute("CREATE TABLE outbox_events_parked_state AS SELECT 1 AS seq");
        try {
            service.inTransaction(() -> {
                service.outbox().write(in(60_000, "e"));
                assertThatIllegalStateException().isThrownBy(() -> service.outbox().cancel("e"))
                        .withMessageContaining("postrider events discard");
                service.jdbc().update("UPDATE outbox_events_parked_state SET seq = 0");
                assertThat(service.outbox().cancel("e")).isTrue();
            });
        } finally {
            service.database().jdbc().execute("DROP TABLE outbox_events_parked_state");
        }
    }

    @ParameterizedTest
    @MethodSource(DATABASES)
    void mappedTableNeedsAConditionAndFollowsItsZone(Database database) {
        var service = Service.shared(database);
        service.jdbc().execute("CREATE TABLE reminders (event_id VARCHAR(9), aggregate_type TEXT, aggregate_id TEXT, "
                + "event_type TEXT, payload TEXT, tries INT DEFAULT 0, next_retry_at "
                + (database == Database.POSTGRES ? "TIMESTAMP)" : "DATETIME)"));
        for (ZoneId zone : Arrays.asList(null, ZoneId.of("America/New_York"), ZoneId.of("Pacific/Auckland"))) {
            Outbox mapped = service.outbox().withTable("reminders", zone);
            service.inTransaction(() -> {
                service.jdbc().update("DELETE FROM reminders");
                mapped.write(in(600_000, "due"));
                service.jdbc().update("UPDATE reminders SET next_retry_at = next_retry_at - INTERVAL '11' MINUTE");
                mapped.write(in(600_000, "later"));
                assertThatIllegalStateException().isThrownBy(() -> mapped.cancel("later"));
                assertThat(Stream.of("due", "later").filter(id -> mapped.cancel(id, "tries = 0")))
                        .containsExactly("later");
            });
        }
    }

    @ParameterizedTest
    @MethodSource("withH2")
    @Tag("wide")
    void testDeliversScheduledEventsInTheOrderInWhichTheyAreDue(Database database) {
        try (var h2 = database == Database.H2 ? Service.run(false, List.of(Script.class), List.of()) : null) {
            var service = h2 != null ? new Service(h2, null) : Service.shared(database);
            var applied = new ArrayList<String>();
            service.bean(Script.class).action = event -> {
                applied.add(event.id());
                if (event.id().equals("first")) {
                    service.outbox().write(in(60_000, "again"));
                    assertThat(service.outbox().cancel("canceled")).isTrue();
                }
            };
            OutboxEvent last = in(180_000, "last");
            service.inTransaction(() -> Stream.of(in(240_000, "late"), last, in(120_000, "canceled"),
                    in(60_000, "first"), in(0, "due")).forEach(service.outbox()::write));
            assertThat(service.bean(TestEvents.class).deliverUntil(last.notBefore())).isEqualTo(3);
            assertThat(applied).containsExactly("due", "first", "last");
        }
    }

    static Stream<Database> withH2() {
        return Stream.concat(Servers.databases(), Stream.of(Database.H2));
    }

    private static OutboxEvent in(int millis, String id) {
        return OutboxEvent.of("Order", "1", "Scripted", 1).column("event_id", id)
                .notBefore(Instant.now().plusMillis(millis));
    }
}
