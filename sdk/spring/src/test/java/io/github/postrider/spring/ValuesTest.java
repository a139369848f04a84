package io.github.postrider.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;

import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.test.TestEvents;
import io.github.postrider.spring.test.TestEvents.Written;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.jdbc.support.JdbcTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;

class ValuesTest {
    private static final String DATABASES = "io.github.postrider.spring.Servers#databases";
    private static final String READY = "{\"path\": \"C:\\\\é😀\"}";

    record Order(String orderNo) {}

    @ParameterizedTest
    @MethodSource(DATABASES)
    void objectIsJsonAndBytesStayAsTheyAre(Database database) {
        var service = Service.shared(database);
        byte[] binary = {0, -1, '\\'};
        service.inTransaction(() -> Arrays.asList(new Order("\\1"), binary, ByteBuffer.wrap(binary), null)
                .forEach(payload -> service.outbox().write(event(payload))));

        String query = "SELECT payload FROM outbox_events ORDER BY id";
        assertThat(service.database().jdbc().queryForList(query, byte[].class))
                .containsExactly("{\"order_no\":\"\\\\1\"}".getBytes(UTF_8), binary, binary, null);
    }

    @ParameterizedTest
    @MethodSource(DATABASES)
    void builderAndColumnsFillTheRow(Database database) {
        var service = Service.shared(database);
        UUID id = UUID.randomUUID();
        service.inTransaction(() -> {
            assertThat(service.outbox().write("Order", "1", "Created", null,
                    Map.of("EVENT_ID", id, "headers", Map.of("n", 1)))).isEqualTo(id.toString());
            service.outbox().write("Order", "2", "Created", null, Map.of("headers", "{\"ready\":\"yes\"}"));
            service.outbox().write(event(null).key("k'; --").topic("orders.eu").header("a\"b", "\\é\n😀"));
        });

        List<Written> written = service.bean(TestEvents.class).written();
        assertThat(written).extracting(Written::key).containsExactly("1", "2", "k'; --");
        assertThat(written).extracting(Written::headers)
                .containsExactly(Map.of("n", "1"), Map.of("ready", "yes"), Map.of("a\"b", "\\é\n😀"));
        assertThat(service.committed("SELECT topic FROM outbox_events ORDER BY id"))
                .containsExactly(null, null, "orders.eu");
    }

    @ParameterizedTest
    @MethodSource(DATABASES)
    void invalidEventIsRefusedWithAdviceAndTheTransactionGoesOn(Database database) {
        var service = Service.shared(database);
        var refused = new LinkedHashMap<OutboxEvent, String>();
        for (Object text : List.of(READY, new StringBuilder(READY), READY.toCharArray(), Optional.of(READY))) {
            refused.put(event(text), "text.getBytes(UTF_8)");
        }
        refused.put(event(new byte[(8 << 20) + 1]), "send a reference");
        refused.put(OutboxEvent.of("Order", null, "Created", null), "aggregate_id is null");
        refused.put(OutboxEvent.of("", "1", "Created", null), "aggregate_type is empty");
        refused.put(OutboxEvent.of("Order", "1", "Created\n", null), "control character");
        refused.put(OutboxEvent.of("Order", "😀".repeat(256), "Created", null), "limit is 255");
        refused.put(event(null).column("event_id", "x".repeat(65)), "limit is 64");
        refused.put(event(null).key("x".repeat(513)), "limit is 512");
        refused.put(event(null).key("\ud800"), "not UTF-8");
        refused.put(event(null).key("\0"), "U+0000");
        refused.put(event(null).topic("a b"), "not a valid name");
        refused.put(event(null).header("event_id", "x"), "rename yours");
        refused.put(event(null).header("", "x"), "empty or not printable");
        refused.put(event(null).header("a", "\ud800"), "not UTF-8");
        refused.put(event(null).header("a", "x".repeat(65_528)), "move data to the payload");
        refused.put(event(null).header("a", "b").column("headers", "{}"), "use only one");

        service.inTransaction(() -> {
            refused.forEach((event, advice) -> assertThatIllegalArgumentException().as(advice)
                    .isThrownBy(() -> service.outbox().write(event)).withMessageContaining(advice));
            byte[] largest = "x".repeat(8 << 20).getBytes(UTF_8);
            service.outbox().write(OutboxEvent.of("Order", "😀".repeat(255), "Largest", largest)
                    .column("event_id", "x".repeat(64)).key("é".repeat(512)).header("a", "x".repeat(65_527)));
        });
        assertThat(service.eventTypes()).containsExactly("Largest");
    }

    @Test
    void namesOfTablesAndColumnsCannotCarrySql() {
        Outbox outbox = Service.shared(Database.POSTGRES).outbox();
        assertThatIllegalArgumentException().isThrownBy(() -> outbox.withTable("t; DROP TABLE accounts"));
        assertThatIllegalArgumentException().isThrownBy(() -> event(null).column("a) VALUES (1); --", 1));
    }

    @ParameterizedTest
    @MethodSource(DATABASES)
    void anotherTableTakesPayloadsAsJsonOrText(Database database) {
        var service = Service.shared(database);
        for (String type : List.of(database == Database.POSTGRES ? "jsonb" : "json", "text")) {
            service.jdbc().execute("CREATE TABLE as_" + type + " (event_id VARCHAR(36), aggregate_type VARCHAR(8), "
                    + "aggregate_id VARCHAR(8), event_type VARCHAR(8), topic VARCHAR(8), payload " + type + ")");
            Outbox outbox = service.outbox().withTable("as_" + type);
            service.inTransaction(() -> {
                assertThatIllegalArgumentException().isThrownBy(() -> outbox.write(event(new byte[] {-1})));
                assertThatIllegalArgumentException().isThrownBy(() -> outbox.write(event(null).topic("123456789")));
                if (type.startsWith("json") && database != Database.MARIADB) {
                    assertThatIllegalArgumentException().isThrownBy(() -> outbox.write(event("{} x".getBytes(UTF_8))));
                }
                if (type.equals("jsonb")) {
                    assertThatIllegalArgumentException().isThrownBy(() -> outbox.write(event(List.of("\0"))));
                }
                outbox.write(event(READY.getBytes(UTF_8)).topic("a b"));
                outbox.write(event(List.of("\\u0000")));
            });
            assertThat(service.committed("SELECT payload FROM as_" + type))
                    .containsExactlyInAnyOrder(READY, "[\"\\\\u0000\"]");
        }
    }

    @ParameterizedTest
    @MethodSource(DATABASES)
    void writerNeedsOnlyTheInsertPrivilege(Database database) {
        var service = Service.shared(database);
        String user = Servers.uniqueName();
        String account = database == Database.POSTGRES ? user : user + "@'%'";
        String password = database == Database.POSTGRES ? " PASSWORD 'secret'" : " IDENTIFIED BY 'secret'";
        service.jdbc().execute("CREATE USER " + account + password);
        try {
            service.jdbc().execute("GRANT INSERT ON outbox_events TO " + account);
            var limited = new DriverManagerDataSource(service.database().jdbcUrl()
                    .replaceFirst("user=.*?&password=[^&]*", "user=" + user + "&password=secret"));
            var manager = new JdbcTransactionManager(limited);
            service.context().getAutowireCapableBeanFactory().initializeBean(manager, "limited");
            new TransactionTemplate(manager).executeWithoutResult(status ->
                    service.outbox().withDataSource(limited).write(event(new Order("\\")).header("a", "b")));
        } finally {
            if (database == Database.POSTGRES) {
                service.jdbc().execute("DROP OWNED BY " + account);
            }
            service.jdbc().execute("DROP USER " + account);
        }
        assertThat(service.bean(TestEvents.class).written("Created", Order.class)).containsExactly(new Order("\\"));
    }

    private static OutboxEvent event(Object payload) {
        return OutboxEvent.of("Order", "1", "Created", payload);
    }
}
