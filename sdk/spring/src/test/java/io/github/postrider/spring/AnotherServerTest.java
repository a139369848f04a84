package io.github.postrider.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.junit.jupiter.api.Assumptions.assumeTrue;

import io.github.postrider.spring.Servers.Scratch;
import io.github.postrider.spring.Service.Script;
import io.github.postrider.spring.Service.Stack;
import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.schema.Schema;
import io.github.postrider.spring.internal.schema.Schema.InitializeSchema;
import io.github.postrider.spring.internal.schema.Schema.PayloadType;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;
import javax.sql.DataSource;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

/** Restores and failovers of which the consumer sees no error. */
@Tag("wide")
class AnotherServerTest extends OnKafka {
    private static final String DATABASES = "io.github.postrider.spring.Servers#databases";

    /** Stands for a pooler, whose clients notice nothing when it switches. */
    static class Switched {
        static volatile String target;

        @Bean
        DataSource dataSource(@Value("${spring.datasource.url}") String url) {
            target = url;
            return new DriverManagerDataSource() {
                @Override
                public String getUrl() {
                    return target;
                }
            };
        }
    }

    private Scratch standby;

    @AfterEach
    void dropStandby() {
        if (standby != null) {
            consumer.stop();
            standby.close();
        }
    }

    /** The lost event has stepped around a waiting one, so no row shows its loss. */
    @ParameterizedTest
    @CsvSource({"POSTGRES, POSTGRES_NEWEST", "MYSQL, MARIADB"})
    void effectThatAHiddenFailoverHasLostIsAppliedAgainBeforeTheNext(Database kind, String other) throws Exception {
        send(0, "postponed");
        start(new Stack(kind, false, true), List.of(Switched.class));
        createStandby(kind, other);
        await(() -> committed(0) == 0 && committed(1) == 0);
        for (var row : service.database().jdbc().queryForList("SELECT * FROM inbox_watermarks")) {
            standby.jdbc().update("INSERT INTO inbox_watermarks (consumer_group, stream, record_key, version) "
                    + "VALUES (?, ?, ?, ?)", topic, row.get("stream"), row.get("record_key"), row.get("version"));
        }
        var switched = new AtomicBoolean();
        var action = service.bean(Script.class).action;
        service.bean(Script.class).action = event -> {
            action.apply(event);
            if (!switched.getAndSet(true)) {
                Switched.target = standby.jdbcUrl();
            }
        };
        sendWithKey(0, "other", "lost", "next");
        await(() -> applied.size() == 3 && consumer.status().error() == null);
        assertThat(applied).containsExactly("lost", "lost", "next");
    }

    @Test
    void serverWithoutPositionsStopsTheConsumer() throws Exception {
        start(List.of(Switched.class));
        createStandby(Database.POSTGRES, "POSTGRES_NEWEST");
        await(() -> committed(0) == 0);
        Switched.target = standby.jdbcUrl();
        send(0, "a");
        await(() -> error().contains("tables were replaced"));
        consumer.stop();
        consumer.start();
        await(() -> error().contains("has none of its positions"));
        assertThat(applied).isEmpty();
    }

    @ParameterizedTest
    @MethodSource(DATABASES)
    void dumpThatIsBeingLoadedStopsTheConsumerButARebuildDoesNot(Database kind, CapturedOutput log) throws Exception {
        send(0, "a");
        start(new Stack(kind, false, true), List.of());
        await(() -> committed(0) == 2);
        replaceTable("version");
        await(() -> log.getAll().contains("was rebuilt"));
        send(0, "b");
        await(() -> committed(0) == 4 && consumer.status().error() == null);

        replaceTable("CASE WHEN version = 4 THEN 2 ELSE version END");
        await(() -> error().contains("tables were replaced"));
        send(0, "c");
        assertThat(admin.describeConsumerGroups(List.of(topic)).all().get().get(topic).members()).hasSize(1);
        consumer.stop();
        assertThat(applied).containsExactly("a", "b");
        assertThat(committed(0)).isEqualTo(4);

        service.database().jdbc().update("DELETE FROM inbox_events WHERE event_id = ?", "id" + "b".hashCode());
        consumer.start();
        await(() -> committed(0) == 6);
        assertThat(applied).containsExactly("a", "b", "b", "c");
    }

    private void replaceTable(String version) {
        var jdbc = service.database().jdbc();
        boolean postgres = service.database().kind() == Database.POSTGRES;
        if (!postgres) { // A table's time has whole seconds.
            await(() -> jdbc.queryForObject("SELECT MAX(create_time) < NOW() FROM information_schema.tables "
                    + "WHERE table_schema = DATABASE()", Boolean.class));
        }
        jdbc.execute("CREATE TABLE loaded (LIKE inbox_watermarks" + (postgres ? " INCLUDING ALL)" : ")"));
        jdbc.execute("INSERT INTO loaded SELECT consumer_group, stream, record_key, " + version
                + ", updated_at FROM inbox_watermarks");
        jdbc.execute(postgres ? "DROP TABLE inbox_watermarks; ALTER TABLE loaded RENAME TO inbox_watermarks"
                : "RENAME TABLE inbox_watermarks TO " + Servers.uniqueName() + ", loaded TO inbox_watermarks");
    }

    private void createStandby(Database kind, String server) {
        assumeTrue(System.getenv("POSTRIDER_TEST_" + server) != null);
        Database other = kind == Database.POSTGRES ? kind : Database.MARIADB;
        standby = Servers.create(other, server, service.database().name());
        new Schema(standby.jdbc().getDataSource(), InitializeSchema.ALWAYS, null, PayloadType.JSON)
                .afterSingletonsInstantiated();
    }
}
