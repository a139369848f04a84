package io.github.postrider.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;

import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.Sql;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.sql.Timestamp;
import java.time.Instant;
import java.time.LocalDateTime;
import java.time.ZoneId;
import java.time.ZoneOffset;
import java.util.Date;
import java.util.GregorianCalendar;
import java.util.List;
import java.util.Map;
import java.util.TimeZone;
import javax.sql.DataSource;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** The JVM's zone is Shanghai's. The database turns each time into text, so that no driver converts it. */
class ScheduleTest {
    private static final String DATABASES = "io.github.postrider.spring.Servers#databases";
    private static final Instant NOON = Instant.parse("2037-06-01T12:00:00Z");

    @ParameterizedTest
    @MethodSource(DATABASES)
    void everyTimeWithAZoneIsStoredInUtc(Database database) {
        var service = Service.shared(database);
        var inLosAngeles = NOON.atZone(ZoneId.of("America/Los_Angeles"));
        List<Object> times = List.of(NOON, NOON.atOffset(ZoneOffset.UTC), inLosAngeles.toOffsetDateTime(), inLosAngeles,
                Date.from(NOON), Timestamp.from(NOON), GregorianCalendar.from(inLosAngeles));
        service.inTransaction(() -> times.forEach(time ->
                service.outbox().write("Order", "1", "Due", null, Map.of("next_retry_at", time))));
        assertThat(ownTimes(service)).hasSize(times.size()).containsOnly("2037-06-01 12:00:00.000000");
    }

    @ParameterizedTest
    @MethodSource(DATABASES)
    void notBeforeIsNeverEarlyAndThePastIsDue(Database database) {
        var service = Service.shared(database);
        Outbox outbox = service.outbox();
        service.inTransaction(() -> {
            List.of(NOON, NOON.plusNanos(1), Instant.MIN).forEach(time -> outbox.write(due(time)));
            assertThatIllegalArgumentException().isThrownBy(() -> outbox.write(due(Instant.MAX)));
            assertThatIllegalArgumentException()
                    .isThrownBy(() -> outbox.write(due(NOON).column("next_retry_at", NOON)));
        });
        assertThat(ownTimes(service)).containsExactly("2037-06-01 12:00:00.000000", "2037-06-01 12:00:00.000001", null);
    }

    @ParameterizedTest
    @MethodSource(DATABASES)
    void anotherTableGetsTheSessionsTimeOrThatOfTheNamedZone(Database database) {
        var service = Service.shared(database);
        boolean postgres = database == Database.POSTGRES;
        String columns =
                "id SERIAL, event_id TEXT, aggregate_type TEXT, aggregate_id TEXT, event_type TEXT, payload TEXT";
        service.jdbc().execute("CREATE TABLE timeless (" + columns + ")");
        service.jdbc().execute(
                "CREATE TABLE local_times (" + columns + ", next_retry_at " + (postgres ? "TIMESTAMP)" : "DATETIME)"));
        Outbox local = service.outbox().withTable("local_times");
        Outbox berlin = service.outbox().withTable("local_times", ZoneId.of("Europe/Berlin"));
        service.inTransaction(() -> {
            service.jdbc().execute(postgres ? "SET LOCAL TIME ZONE 'Asia/Tokyo'" : "SET time_zone = '+09:00'");
            local.write(due(NOON.plusMillis(1)));
            berlin.write(due(NOON));
            // Berlin's clocks show 02:30 at both of these times.
            berlin.write(due(Instant.parse("2037-10-25T00:30:00Z")));
            berlin.write(due(Instant.parse("2037-10-25T01:30:00Z")));
            local.write("Order", "1", "Due", null, Map.of("next_retry_at", LocalDateTime.parse("2037-01-01T08:00:00")));
            local.write("Order", "1", "Due", null, Map.of("next_retry_at", NOON));
            assertThatIllegalArgumentException()
                    .isThrownBy(() -> service.outbox().withTable("timeless").write(due(NOON)));
            service.jdbc().execute(postgres ? "SELECT 1" : "SET time_zone = DEFAULT");
        });
        assertThat(service.committed("SELECT CONCAT(next_retry_at, '') FROM local_times ORDER BY id")).containsExactly(
                "2037-06-01 21:00:01", "2037-06-01 14:00:00", "2037-10-25 02:30:00", "2037-10-25 03:00:00",
                "2037-01-01 08:00:00", "2037-06-01 12:00:00");
    }

    @ParameterizedTest
    @MethodSource(DATABASES)
    void hourThatTheJvmsZoneLacksIsStoredUnchanged(Database database) throws SQLException {
        Instant time = Instant.parse("2037-03-29T02:30:00Z");
        DataSource dataSource = Service.shared(database).database().jdbc().getDataSource();
        TimeZone zone = TimeZone.getDefault();
        TimeZone.setDefault(TimeZone.getTimeZone("Europe/Berlin"));
        try (var connection = dataSource.getConnection()) {
            String type = database == Database.POSTGRES ? "TIMESTAMP" : "DATETIME";
            String cast = "SELECT CONCAT(CAST(? AS " + type + "), '')";
            assertThat(new Sql(connection, database).texts(cast, database.inUtc(time)))
                    .containsExactly("2037-03-29 02:30:00");
        } finally {
            TimeZone.setDefault(zone);
        }
    }

    @Test
    @Tag("wide")
    void connectorJKeepsTheFractionOnMariaDb() throws SQLException {
        try (var mariadb = Servers.create(Database.MARIADB);
                var connection = DriverManager.getConnection(mariadb.jdbcUrl().replace(":mariadb:", ":mysql:"))) {
            Object due = Database.of(connection).inUtc(NOON.plusMillis(900));
            assertThat(new Sql(connection, Database.MARIADB).texts("SELECT CONCAT(CAST(? AS DATETIME(6)), '')", due))
                    .containsExactly("2037-06-01 12:00:00.900000");
        }
    }

    private static List<String> ownTimes(Service service) {
        return service.committed("SELECT " + (service.database().kind() == Database.POSTGRES
                ? "to_char(next_retry_at AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI:SS.US')"
                : "CONCAT(next_retry_at, '')") + " FROM outbox_events ORDER BY id");
    }

    private static OutboxEvent due(Instant time) {
        return OutboxEvent.of("Order", "1", "Due", null).notBefore(time);
    }
}
