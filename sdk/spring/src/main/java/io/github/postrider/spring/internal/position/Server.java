package io.github.postrider.spring.internal.position;

import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.Sql;
import java.sql.SQLException;
import java.time.OffsetDateTime;
import java.util.Map;
import java.util.stream.Stream;
import org.springframework.util.StringUtils;

/**
 * Says which database server answers. It uses SHOW on MySQL, because pools and proxies refuse the other ways.
 *
 * @param name on PostgreSQL the time of its start. The nodes of a cluster share theirs.
 * @param started its start in Unix seconds, if its name does not change with that
 * @param node its own name within a cluster
 */
public record Server(String name, long started, String node) {
    // The clock and the uptime are whole seconds, and come from two statements.
    private static final int START_SECONDS = 2;

    public static Server postgres(OffsetDateTime start) {
        return new Server(start.toInstant().toString(), 0, "");
    }

    static Server of(Sql sql) throws SQLException {
        if (sql.database() == Database.POSTGRES) {
            try (var select = sql.prepare("SELECT pg_postmaster_start_time()"); var rows = select.executeQuery()) {
                rows.next();
                return postgres(rows.getObject(1, OffsetDateTime.class));
            }
        }
        var facts = sql.show("GLOBAL VARIABLES",
                "wsrep_on", "group_replication_group_name", "server_uuid", "server_id", "hostname", "port");
        facts.putAll(sql.show("GLOBAL STATUS", "wsrep_cluster_state_uuid", "Uptime"));
        return mysql(facts, Long.parseLong(sql.texts("SELECT UNIX_TIMESTAMP()").get(0)));
    }

    static Server mysql(Map<String, String> facts, long now) {
        String node = facts.getOrDefault("server_uuid",
                facts.get("server_id") + " " + facts.get("hostname") + ":" + facts.get("port"));
        String galera = "OFF".equals(facts.get("wsrep_on")) ? null : facts.get("wsrep_cluster_state_uuid");
        return Stream.of(galera, facts.get("group_replication_group_name")).filter(StringUtils::hasText).findFirst()
                .map(cluster -> new Server(cluster, 0, node))
                .orElseGet(() -> new Server(node, now - Long.parseLong(facts.get("Uptime")), node));
    }

    boolean isSame(Server other) {
        return name.equals(other.name) && Math.abs(started - other.started) <= START_SECONDS;
    }
}
