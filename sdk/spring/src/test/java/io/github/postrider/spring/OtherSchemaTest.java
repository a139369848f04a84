package io.github.postrider.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.postrider.spring.Service.Script;
import io.github.postrider.spring.Service.Stack;
import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.schema.Schema;
import io.github.postrider.spring.internal.schema.Schema.InitializeSchema;
import io.github.postrider.spring.internal.schema.Schema.PayloadType;
import io.github.postrider.spring.test.TestEvents;
import java.time.Instant;
import java.util.List;
import javax.sql.DataSource;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.junit.jupiter.params.provider.ValueSource;

@Tag("wide")
class OtherSchemaTest extends OnKafka {
    @ParameterizedTest
    @MethodSource("io.github.postrider.spring.Servers#databases")
    void propertyNamesTheSchemaOfAllTables(Database database) {
        String schema = topic + "-order";
        send(0, "a");
        start(new Stack(database, false, true), List.of(), "postrider.schema=" + schema);
        String prefix = database.prefix(schema);
        try {
            await(() -> applied.size() == 1);
            consumer.stop();
            service.inTransaction(() -> {
                var event = OutboxEvent.of("Order", "1", "Scripted", "\"b\"".getBytes(UTF_8));
                service.outbox().write(event);
                String later = service.outbox().write(event.notBefore(Instant.now().plusSeconds(60)));
                assertThat(service.outbox().cancel(later)).isTrue();
            });
            assertThat(service.bean(TestEvents.class).deliver()).isOne();
            assertThat(service.committed("SELECT event_id FROM " + prefix + "inbox_events")).hasSize(2);
            assertThatThrownBy(service::eventTypes).hasStackTraceContaining("outbox_events");
        } finally {
            service.database().jdbc().execute("DROP SCHEMA " + prefix.substring(0, prefix.length() - 1)
                    + (database == Database.POSTGRES ? " CASCADE" : ""));
        }
    }

    @Test
    void withoutItTheErrorsSayWhereTheTablesAre() {
        start(List.of(), "postrider.initialize-schema=never");
        consumer.stop();
        new Schema(service.bean(DataSource.class), InitializeSchema.ALWAYS, "shop", PayloadType.JSON)
                .afterSingletonsInstantiated();
        String advice = "it is in the schema shop; if that is this service's, set postrider.schema";
        assertThatThrownBy(() -> service.inTransaction(() -> service.outbox().write("Order", "1", "Lost", null)))
                .hasMessageContaining(advice);
        consumer.start();
        await(() -> error().contains(advice));
    }

    @ParameterizedTest
    @ValueSource(strings = {"", ";MODE=PostgreSQL;DATABASE_TO_LOWER=TRUE", ";CASE_INSENSITIVE_IDENTIFIERS=TRUE"})
    void testOnH2FollowsItBesideFlywaysSchema(String mode) {
        try (var context = Service.run(false, List.of(Script.class), List.of("postrider.schema=shop",
                "spring.datasource.url=jdbc:h2:mem:" + topic + mode, "spring.flyway.enabled=true",
                "spring.flyway.schemas=shop"))) {
            var onH2 = new Service(context, null);
            onH2.bean(Script.class).action = event -> {};
            onH2.inTransaction(() -> onH2.outbox().write("Order", "1", "Scripted", 1));
            assertThat(onH2.bean(TestEvents.class).deliver()).isOne();
            assertThat(onH2.jdbc().update("DELETE FROM shop.outbox_events")).isOne();
        }
    }
}
