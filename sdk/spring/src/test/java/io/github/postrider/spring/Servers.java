package io.github.postrider.spring;

import static org.junit.jupiter.api.Assumptions.assumeTrue;

import io.github.postrider.spring.internal.base.Database;
import java.net.URI;
import java.util.List;
import java.util.Locale;
import java.util.UUID;
import java.util.stream.Stream;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

/** The servers of dev/servers. A test is skipped if its server is missing, unless CI is true. */
public final class Servers {
    /** A database of one test's own. Its JdbcTemplate does not use the service's pool, so it sees what is committed. */
    public record Scratch(Database kind, URI server, String name, JdbcTemplate jdbc) implements AutoCloseable {
        String jdbcUrl() {
            return Servers.jdbcUrl(kind, server, "/" + name);
        }

        /** Returns the URL in the form that the postrider command takes. */
        String url() {
            return server.getScheme() + "://" + server.getRawAuthority() + "/" + name;
        }

        @Override
        public void close() {
            connect(kind, server, server.getPath()).execute("DROP DATABASE " + name);
        }
    }

    private Servers() {}

    /** Returns the URL of a test's database behind a proxy, as a property for {@link Service#start}. */
    public static String urlThrough(TcpProxy proxy, Database kind) {
        URI server = URI.create(variable("POSTRIDER_TEST_" + kind));
        URI proxied = URI.create("db://" + server.getRawUserInfo() + "@" + proxy.address());
        return "spring.datasource.url=" + jdbcUrl(kind, proxied, "/{database}");
    }

    /** MariaDB takes part if its variable is set, which it is not in the default tier. */
    public static Stream<Database> databases() {
        return Stream.of(Database.POSTGRES, Database.MYSQL, Database.MARIADB)
                .filter(kind -> kind != Database.MARIADB || isSet("POSTRIDER_TEST_MARIADB"));
    }

    public static String variable(String name) {
        if (!isSet(name) && "true".equals(System.getenv("CI"))) {
            throw new IllegalStateException(name + " is not set; run the tests with dev/test");
        }
        assumeTrue(isSet(name), name + " is not set");
        return System.getenv(name);
    }

    public static String uniqueName() {
        return "spring_" + UUID.randomUUID().toString().substring(0, 8);
    }

    public static Scratch create(Database kind) {
        return create(kind, kind.name(), uniqueName());
    }

    static Scratch create(Database kind, String serverName, String name) {
        URI server = URI.create(variable("POSTRIDER_TEST_" + serverName));
        connect(kind, server, server.getPath()).execute(
                "CREATE DATABASE " + name + (kind == Database.POSTGRES ? "" : " CHARACTER SET utf8mb4"));
        return new Scratch(kind, server, name, connect(kind, server, "/" + name));
    }

    private static boolean isSet(String variable) {
        return !System.getenv().getOrDefault(variable, "").isEmpty();
    }

    private static JdbcTemplate connect(Database kind, URI server, String path) {
        return new JdbcTemplate(new DriverManagerDataSource(jdbcUrl(kind, server, path)));
    }

    private static String jdbcUrl(Database kind, URI server, String path) {
        List<String> account = List.of((server.getRawUserInfo() + ":").split(":", -1));
        return "jdbc:%s://%s:%d%s?user=%s&password=%s%s".formatted(
                kind == Database.POSTGRES ? "postgresql" : kind.name().toLowerCase(Locale.ROOT),
                server.getHost(), server.getPort(), path, account.get(0), account.get(1),
                kind == Database.MYSQL ? "&sslMode=DISABLED&allowPublicKeyRetrieval=true" : "");
    }
}
