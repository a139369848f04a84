package io.github.postrider.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRES_NEW;

import com.jayway.jsonpath.JsonPath;
import io.github.postrider.spring.Service.Script;
import io.github.postrider.spring.Service.Stack;
import io.github.postrider.spring.internal.backlog.Delivery;
import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.GroupOptions.OnFailure;
import io.github.postrider.spring.internal.base.json.Json;
import io.github.postrider.spring.internal.base.transaction.TransactionManagers;
import io.github.postrider.spring.internal.inbox.Attempt;
import io.github.postrider.spring.internal.inbox.Groups;
import io.github.postrider.spring.internal.inbox.Inbox;
import io.github.postrider.spring.internal.outbox.FollowUps;
import io.github.postrider.spring.internal.outbox.Payloads;
import io.github.postrider.spring.test.TestEvents;
import java.io.File;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.context.annotation.Bean;
import org.springframework.dao.DuplicateKeyException;

/** A cause is applied again here as after a restore, by deleting its inbox row. */
class FollowUpsTest {
    private static final String DATABASES = "io.github.postrider.spring.Servers#databases";

    private final List<String> ids = new ArrayList<>();
    private Service service;

    @Test
    void idsAndPayloadsAreAsTheCasesSay() throws IOException {
        var cases = JsonPath.parse(new File("../follow-up-cases.json"));
        assertThat(cases.<List<Map<String, Object>>>read("ids")).isNotEmpty().allSatisfy(it -> {
            var followUps = new FollowUps((String) it.get("group"), (String) it.get("cause"));
            JsonPath.<List<Map<String, String>>>read(it, "events").forEach(event -> assertThat(followUps.next(
                    OutboxEvent.of(event.get("aggregate_type"), event.get("aggregate_id"), event.get("type"), null)))
                    .hasToString(event.get("id")));
        });
        Json json = Service.shared(Database.POSTGRES).bean(Json.class);
        assertThat(cases.<List<Map<String, Object>>>read("payloads")).isNotEmpty().allSatisfy(it ->
                assertThat(Payloads.isSame(bytes(it.get("written")), bytes(it.get("stored")), json))
                        .as(it.toString()).isEqualTo(it.get("same")));
    }

    @ParameterizedTest
    @MethodSource(DATABASES)
    void causeHasEachFollowUpOnceUnlessItsPayloadDiffers(Database kind) {
        service = Service.shared(kind);
        writesEachOnce(service.outbox(), "outbox_events");
    }

    @ParameterizedTest
    @MethodSource(DATABASES)
    void mappedTableWithAJsonColumnKeepsItsOtherConstraints(Database kind) {
        service = Service.shared(kind);
        String table = Servers.uniqueName();
        service.jdbc().execute("CREATE TABLE " + table + " (id SERIAL, aggregate_type TEXT, aggregate_id TEXT, "
                + "event_type TEXT, ticket INT UNIQUE, "
                + (kind == Database.POSTGRES ? "event_id UUID, payload JSONB" : "event_id CHAR(36), payload JSON")
                + ", UNIQUE (event_id))");
        Outbox outbox = service.outbox().withTable(table);
        writesEachOnce(outbox, table);
        assertThatThrownBy(() -> apply(() -> outbox.writeAll(Stream.of("One", "Two")
                .map(type -> OutboxEvent.of("A", "1", type, null).column("ticket", 1)).toList())))
                .hasCauseInstanceOf(DuplicateKeyException.class);
    }

    @ParameterizedTest
    @MethodSource(DATABASES)
    void ownIdStaysAnErrorAndOtherTransactionsDrawTheirIds(Database kind) {
        service = Service.shared(kind);
        Runnable own = () -> service.outbox().writeAll(List.of(event(1), event(2).column("event_id", "own")));
        apply(own);
        assertThatThrownBy(() -> apply(own)).hasCauseInstanceOf(DuplicateKeyException.class);
        for (int i = 0; i < 2; i++) {
            apply(() -> service.inTransaction(PROPAGATION_REQUIRES_NEW, () -> service.outbox().write(event(1))));
        }
        assertThat(service.eventTypes()).hasSize(4);
    }

    @Test
    @Tag("wide")
    void insertIsTheOnlyPrivilegeThatANewFollowUpNeeds() {
        service = Service.shared(Database.POSTGRES);
        String role = Servers.uniqueName();
        service.jdbc().execute("CREATE ROLE " + role + "; GRANT INSERT ON outbox_events TO " + role);
        try {
            apply(() -> {
                service.jdbc().execute("SET LOCAL ROLE " + role);
                service.outbox().write(event(1));
                service.outbox().writeAll(List.of(event(2), event(3)));
            });
        } finally {
            service.jdbc().execute("DROP OWNED BY " + role + "; DROP ROLE " + role);
        }
        assertThat(service.eventTypes()).hasSize(3);
    }

    static class ByBusinessKey {
        @Bean
        EventDecoder decoder() {
            return new EventDecoder() {
                @Override
                public String id(ConsumerRecord<byte[], byte[]> record) {
                    return "order-1";
                }
            };
        }
    }

    @Test
    @Tag("wide")
    void idsAreRandomIfTheInboxHasABusinessKey() {
        try (var own = Service.start(new Stack(Database.POSTGRES, false, true), List.of(Script.class,
                ByBusinessKey.class), "spring.kafka.listener.auto-startup=false")) {
            service = own;
            apply(() -> service.outbox().write(event(1)));
            apply(() -> service.outbox().write(event(1)));
            assertThat(service.eventTypes()).hasSize(2);
        }
    }

    @Test
    @Tag("wide")
    void testsDeliveryDerivesIdsOnlyInTheHandler() {
        try (var context = Service.run(false, List.of(Script.class), List.of("postrider.ignored-types=Next"))) {
            service = new Service(context, null);
            service.bean(Script.class).action = it -> ids.add(service.outbox().write(event(1)));
            service.inTransaction(() -> {
                service.outbox().write("A", "1", "Scripted", Map.of());
                assertThat(service.bean(TestEvents.class).deliver()).isOne();
                ids.add(service.outbox().write(event(1)));
            });
            assertThat(ids).map(id -> UUID.fromString(id).version()).containsExactly(8, 4);
        }
    }

    private void writesEachOnce(Outbox outbox, String table) {
        apply(() -> ids.addAll(List.of(outbox.write(event(1)), outbox.write(event(1)), outbox.write(event(3)))));
        apply(() -> {
            ids.add(outbox.write(event(1)));
            ids.addAll(outbox.writeAll(List.of(event(1), event(30), event(4))));
        });
        assertThat(ids.subList(3, 5)).isEqualTo(ids.subList(0, 2));
        assertThat(ids).map(id -> UUID.fromString(id).version()).containsExactly(8, 8, 8, 8, 8, 4, 8);
        assertThat(service.committed("SELECT event_id FROM " + table + " ORDER BY id"))
                .isEqualTo(ids.stream().distinct().toList());
    }

    private static OutboxEvent event(int amount) {
        return OutboxEvent.of("A", "1", "Next", bytes("{\"currency\":\"\\u20ac\",\"sum\":" + amount + ".50}"));
    }

    private void apply(Runnable handler) {
        service.database().jdbc().update("DELETE FROM inbox_events");
        service.bean(Script.class).action = event -> handler.run();
        DataSource dataSource = service.bean(DataSource.class);
        var inbox = new Inbox(Service.properties(OnFailure.DEAD_LETTER), dataSource,
                TransactionManagers.of(dataSource, service.context()),
                service.bean(Groups.class).topLevel(), database -> {});
        Delivery cause = Service.delivery("e1", "Scripted", "{}");
        inbox.identify(cause);
        new Attempt(inbox, cause).apply();
    }

    private static byte[] bytes(Object text) {
        return text == null ? null : text.toString().getBytes(UTF_8);
    }
}
