package io.github.postrider.spring.internal.schema;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.Libraries;
import io.github.postrider.spring.internal.base.Loggers;
import io.github.postrider.spring.internal.base.Sql;
import java.io.IOException;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.Locale;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import javax.sql.DataSource;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.core.io.ClassPathResource;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.SingleConnectionDataSource;
import org.springframework.util.Assert;

/**
 * Creates the tables from the files that {@code postrider schema apply} runs. It waits until all other beans exist,
 * because Flyway refuses to begin its history in a schema that already has tables.
 */
public record Schema(DataSource dataSource, InitializeSchema when, String schema, PayloadType payloadType)
        implements SmartInitializingSingleton {
    public enum InitializeSchema { EMBEDDED, ALWAYS, NEVER }

    public enum PayloadType { JSON, BYTES }

    private record Part(String file, List<String> tables) {}

    // This is the lock of `postrider schema apply`. IF NOT EXISTS can fail when replicas start together.
    private static final String POSTGRES_LOCK = "SELECT pg_advisory_xact_lock(" + 0x706f73747269L + ")";
    private static final Pattern TABLE = Pattern.compile(
            "\\b(outbox_(events|cursor|audit)|inbox_(events|horizon|parked|watermarks)|postrider_schema)\\b");

    @Override
    public void afterSingletonsInstantiated() {
        if (when == InitializeSchema.NEVER || (when == InitializeSchema.EMBEDDED && !Libraries.H2)) {
            return;
        }
        try (Connection connection = dataSource.getConnection()) {
            if (when == InitializeSchema.ALWAYS || connection.getMetaData().getDatabaseProductName().equals("H2")) {
                create(connection);
            }
        } catch (SQLException | IOException e) {
            if (when == InitializeSchema.ALWAYS || e instanceof IOException) {
                throw new IllegalStateException("cannot create the outbox and inbox tables", e);
            }
            Loggers.named("Schema").debug("the database is down, and so not an embedded one", e);
        }
    }

    private void create(Connection connection) throws SQLException, IOException {
        Database database = Database.of(connection);
        var jdbc = new JdbcTemplate(new SingleConnectionDataSource(connection, true));
        boolean autoCommit = connection.getAutoCommit();
        connection.setAutoCommit(false);
        try {
            if (database == Database.POSTGRES) {
                jdbc.execute(POSTGRES_LOCK);
            }
            // The file would take any table of this name for its own, and record it as up to date.
            OutboxTable outbox = describe(jdbc, database, "outbox_events");
            Assert.state(outbox.types().isEmpty() || outbox.own() || database == Database.H2,
                    "the table outbox_events is not Postrider's; to keep it, remove postrider.initialize-schema");
            String prefix = database.prefix(schema);
            // Even with IF NOT EXISTS, the statement needs the privilege.
            if (schema != null && (database == Database.H2 || new Sql(connection, database)
                    .texts("SELECT 1 FROM information_schema.schemata WHERE schema_name = ?", schema).isEmpty())) {
                jdbc.execute("CREATE SCHEMA IF NOT EXISTS " + prefix.substring(0, prefix.length() - 1));
            }
            for (Part part : parts(database)) {
                // Even a statement that finds its index would wait for the writers, and needs the owner's privileges.
                if (part.tables().stream().anyMatch(it -> describe(jdbc, database, it).types().isEmpty())) {
                    statements(part.file()).forEach(sql -> jdbc.execute(
                            TABLE.matcher(sql).replaceAll(Matcher.quoteReplacement(prefix) + "$0")));
                }
            }
            connection.commit();
        } finally {
            connection.rollback();
            connection.setAutoCommit(autoCommit);
        }
    }

    private OutboxTable describe(JdbcTemplate jdbc, Database database, String table) {
        return OutboxTable.describe(jdbc, database, schema, table);
    }

    private static List<Part> parts(Database database) {
        if (database == Database.H2) {
            return List.of(new Part("h2.sql", List.of("outbox_events", "inbox_events", "inbox_horizon")));
        }
        String directory = database.name().toLowerCase(Locale.ROOT);
        boolean postgres = database == Database.POSTGRES;
        return List.of(
                new Part(directory + "/0001_outbox.sql",
                        postgres ? List.of("outbox_events", "outbox_cursor") : List.of("outbox_events")),
                new Part(directory + "/0002_inbox.sql",
                        List.of("inbox_events", "inbox_horizon", "inbox_parked", "inbox_watermarks")),
                new Part(postgres ? "audit/postgres.sql" : "audit/mysql.sql", List.of("outbox_audit")));
    }

    /** Only a semicolon at the end of a line ends a statement, because comments contain others. */
    private List<String> statements(String file) throws IOException {
        String text = new ClassPathResource("/io/github/postrider/spring/schema/" + file, Schema.class)
                .getContentAsString(UTF_8);
        if (payloadType == PayloadType.JSON) { // Only PostgreSQL has bytea, which would misread a string's backslashes.
            text = text.replaceFirst("(?m)^(    payload +)BYTEA,", "$1JSON,");
        }
        return List.of(text.replaceAll("(?m)^\\s*--.*", "").strip().split("(?m);$"));
    }
}
