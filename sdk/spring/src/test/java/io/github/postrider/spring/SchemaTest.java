package io.github.postrider.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.postrider.spring.Servers.Scratch;
import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.schema.OutboxTable;
import io.github.postrider.spring.internal.schema.Schema;
import io.github.postrider.spring.internal.schema.Schema.InitializeSchema;
import io.github.postrider.spring.internal.schema.Schema.PayloadType;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

class SchemaTest {
    private static final String DATABASES = "io.github.postrider.spring.Servers#databases";

    @ParameterizedTest
    @MethodSource(DATABASES)
    void replicasThatStartTogetherCreateWhatSchemaApplyDoes(Database kind) throws Exception {
        try (Scratch ours = Servers.create(kind); Scratch theirs = Servers.create(kind)) {
            var threads = Executors.newCachedThreadPool();
            Runnable replica = () -> create(ours.jdbc(), InitializeSchema.ALWAYS);
            Stream.generate(() -> CompletableFuture.runAsync(replica, threads))
                    .limit(3).toList().forEach(CompletableFuture::join);
            threads.shutdown();
            postrider(theirs, "apply");

            assertThat(catalog(ours)).isNotEmpty().isEqualTo(catalog(theirs));
            assertThat(postrider(ours, "status")).isEqualTo(postrider(theirs, "status"));
        }
    }

    @Test
    void laterStartDoesNotWaitForWriters() {
        var service = Service.shared(Database.POSTGRES);
        service.inTransaction(() -> {
            service.outbox().write("Order", "1", "Created", null);
            assertThat(CompletableFuture.runAsync(() -> create(service.database().jdbc(), InitializeSchema.ALWAYS)))
                    .succeedsWithin(Duration.ofSeconds(30));
        });
    }

    @ParameterizedTest
    @MethodSource(DATABASES)
    void realDatabaseIsLeftAloneByDefaultAndSoIsAnotherOutbox(Database kind) {
        try (Scratch database = Servers.create(kind)) {
            create(database.jdbc(), InitializeSchema.EMBEDDED);
            assertThat(catalog(database)).isEmpty();

            database.jdbc().execute("CREATE TABLE outbox_events (id INT, event_id VARCHAR(64))");
            List<String> before = catalog(database);
            assertThatThrownBy(() -> create(database.jdbc(), InitializeSchema.ALWAYS))
                    .hasMessageContaining("is not Postrider's");
            assertThat(catalog(database)).isEqualTo(before);
        }
    }

    @Test
    void h2HasTheSameColumnsInEachOfItsModes() {
        String query = "SELECT LOWER(CONCAT(TABLE_NAME, '.', COLUMN_NAME, ' ', IS_NULLABLE))"
                + " FROM INFORMATION_SCHEMA.COLUMNS"
                + " WHERE LOWER(TABLE_NAME) IN ('outbox_events', 'inbox_events', 'inbox_horizon') ORDER BY 1";
        List<String> columns = Service.shared(Database.POSTGRES).committed(query);
        for (String mode : List.of("", ";MODE=MySQL;DATABASE_TO_LOWER=TRUE", ";MODE=PostgreSQL;DATABASE_TO_LOWER=TRUE",
                ";DATABASE_TO_UPPER=FALSE")) {
            var h2 = new JdbcTemplate(
                    new DriverManagerDataSource("jdbc:h2:mem:" + Servers.uniqueName() + ";DB_CLOSE_DELAY=-1" + mode));
            create(h2, InitializeSchema.NEVER);
            assertThat(h2.queryForList(query, String.class)).isEmpty();
            create(h2, InitializeSchema.EMBEDDED);
            assertThat(h2.queryForList(query, String.class)).containsExactlyInAnyOrderElementsOf(columns);
            assertThat(OutboxTable.describe(h2, Database.H2, null, "outbox_events").own()).isTrue();
        }
    }

    private static void create(JdbcTemplate jdbc, InitializeSchema when) {
        new Schema(jdbc.getDataSource(), when, null, PayloadType.JSON).afterSingletonsInstantiated();
    }

    private static List<String> catalog(Scratch database) {
        boolean postgres = database.kind() == Database.POSTGRES;
        String schema = postgres ? "current_schema()" : "DATABASE()";
        return Stream.of("SELECT CONCAT_WS(' ', table_name, column_name, data_type, is_nullable, column_default, "
                        + "collation_name) FROM information_schema.columns WHERE table_schema = " + schema,
                        postgres ? "SELECT indexdef FROM pg_indexes WHERE schemaname = " + schema
                                : "SELECT CONCAT_WS(' ', table_name, index_name, seq_in_index, column_name) "
                                        + "FROM information_schema.statistics WHERE table_schema = " + schema)
                .flatMap(query -> database.jdbc().queryForList(query, String.class).stream()).sorted().toList();
    }

    private static String postrider(Scratch database, String command) throws Exception {
        var builder = new ProcessBuilder(Servers.variable("POSTRIDER_TEST_BINARY"), "schema", command);
        builder.environment().clear();
        builder.environment().put("POSTRIDER_DATABASE_URL", database.url());
        Process process = builder.redirectErrorStream(true).start();
        String output = new String(process.getInputStream().readAllBytes(), UTF_8);
        assertThat(process.waitFor()).as(output).isZero();
        return output.replace(database.name(), "");
    }
}
