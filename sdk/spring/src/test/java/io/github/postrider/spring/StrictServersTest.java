package io.github.postrider.spring;

import static org.assertj.core.api.Assertions.assertThat;

import com.alibaba.druid.pool.DruidDataSource;
import io.github.postrider.spring.Service.Script;
import io.github.postrider.spring.Service.Stack;
import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.Sql;
import io.github.postrider.spring.internal.schema.Schema;
import io.github.postrider.spring.internal.schema.Schema.InitializeSchema;
import io.github.postrider.spring.internal.schema.Schema.PayloadType;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.aopalliance.intercept.MethodInterceptor;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.test.system.CapturedOutput;
import org.springframework.context.annotation.Bean;
import org.springframework.jdbc.datasource.DriverManagerDataSource;

/** What proxies, pools and servers' options demand of the consumer's own statements. */
@Tag("wide")
class StrictServersTest extends OnKafka {
    private static final String DATABASES = "io.github.postrider.spring.Servers#databases";

    static class Walled {
        @Bean
        DruidDataSource dataSource(@Value("${spring.datasource.url}") String url) throws SQLException {
            // The wall refuses the schema's files, as it does most migrations.
            new Schema(new DriverManagerDataSource(url), InitializeSchema.ALWAYS, null, PayloadType.JSON)
                    .afterSingletonsInstantiated();
            var pool = new DruidDataSource();
            pool.setUrl(url);
            pool.setFilters("wall");
            return pool;
        }
    }

    /** Notes the reads that a proxy would send to a replica, and the statements with variables. */
    static class Watched {
        static final List<String> FAULTS = new CopyOnWriteArrayList<>();

        @Bean
        DataSource dataSource(@Value("${spring.datasource.url}") String url) {
            return new DriverManagerDataSource(url) {
                @Override
                public Connection getConnection() throws SQLException {
                    return watched(super.getConnection());
                }
            };
        }

        private static Connection watched(Connection real) {
            var writes = new ArrayList<String>();
            var proxies = new ProxyFactory(Connection.class, (MethodInterceptor) call -> {
                String method = call.getMethod().getName();
                String sql = method.equals("prepareStatement") ? (String) call.getArguments()[0] : "";
                if (method.matches("commit|rollback|setAutoCommit")) {
                    writes.clear();
                } else if (sql.matches("(WITH .*)?(INSERT|UPDATE|DELETE) .*") && !real.getAutoCommit()) {
                    writes.add(sql);
                } else if (sql.contains("@") || sql.matches("SELECT .* FROM \\S*inbox_.*") && writes.isEmpty()) {
                    FAULTS.add(sql);
                }
                return call.proceed();
            });
            proxies.setTarget(real);
            return (Connection) proxies.getProxy();
        }
    }

    static Stream<Database> mySqls() {
        return Servers.databases().filter(Database::isMySqlOrMariaDb);
    }

    @ParameterizedTest
    @MethodSource(DATABASES)
    void druidsWallLetsEveryStatementPass(Database kind, CapturedOutput log) {
        parkAndGoOn(kind, List.of(Walled.class));
        assertThat(log.getAll().lines().filter(line -> line.contains("sql injection"))).isEmpty();
    }

    @ParameterizedTest
    @MethodSource(DATABASES)
    void everyReadFollowsAWriteAndNoVariableIsUsed(Database kind) {
        Watched.FAULTS.clear();
        parkAndGoOn(kind, List.of(Watched.class));
        assertThat(Watched.FAULTS).isEmpty();
    }

    @ParameterizedTest
    @MethodSource("mySqls")
    void safeUpdatesRefuseNoStatement(Database kind, CapturedOutput log) {
        parkAndGoOn(kind, List.of(), "spring.datasource.hikari.connection-init-sql=SET sql_safe_updates = 1");
        assertThat(log).doesNotContain("1175");
    }

    @ParameterizedTest
    @MethodSource("mySqls")
    void batchDoesNotWaitForTheMarkerOfAnotherGroup(Database kind, CapturedOutput log) throws SQLException {
        start(new Stack(kind, false, true), List.of(), "postrider.batch=100");
        try (var slow = service.database().jdbc().getDataSource().getConnection()) {
            slow.setAutoCommit(false);
            new Sql(slow, kind).update("INSERT INTO inbox_parked (consumer_group, event_id, topic, kafka_partition, "
                    + "kafka_offset) VALUES ('', '8', '', 0, 0)");
            send(0, texts(300));
            await(() -> committed(0) == 301);
        }
        assertThat(applied).hasSize(300);
        assertThat(log).doesNotContain("is split");
    }

    @Test
    void readOnlyConnectionsAreDiscarded() {
        start(List.of());
        await(() -> committed(0) == 0);
        String name = service.database().name();
        var operator = Service.shared(Database.POSTGRES).database().jdbc();
        operator.execute("ALTER DATABASE " + name + " SET default_transaction_read_only = on");
        operator.execute("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datname = '" + name + "'");
        send(0, "a");
        await(() -> error().contains("25006"));
        operator.execute("ALTER DATABASE " + name + " RESET default_transaction_read_only");
        await(() -> committed(0) == 2 && consumer.status().error() == null);
        assertThat(applied).containsExactly("a");
    }

    private void parkAndGoOn(Database kind, List<Class<?>> beans, String... properties) {
        send(0, "hush", "behind");
        send(1, "warm");
        start(new Stack(kind, false, true), beans,
                Stream.concat(Stream.of("postrider.batch=10"), Stream.of(properties)).toArray(String[]::new));
        await(() -> committed(0) == 3 && committed(1) == 2);
        service.bean(Script.class).action = event -> service.outbox().write("Order", "1", "Next", Map.of());
        sendWithKey(1, "other", texts(30));
        await(() -> committed(1) == 33);
        assertThat(service.eventTypes()).hasSize(30);
    }

    private static String[] texts(int count) {
        return IntStream.range(0, count).mapToObj(i -> "e" + i).toArray(String[]::new);
    }
}
