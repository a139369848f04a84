package io.github.postrider.spring.internal.inbox;

import io.github.postrider.spring.internal.backlog.Delivery;
import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.GroupOptions.OnFailure;
import io.github.postrider.spring.internal.base.Sha256;
import io.github.postrider.spring.internal.base.Sql;
import java.sql.SQLException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.StringJoiner;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Predicate;
import java.util.stream.Collectors;

/** The table inbox_parked, which lists the group's dead letters so that the later events of their keys follow them. */
public final class ParkedTable {
    public static final int MAX_KEYS = 10_000;
    // A key that another member has parked can move here when its topic grows.
    public static final Duration RELOAD_AFTER = Duration.ofSeconds(5);

    private static final String OWN = "inbox_parked WHERE consumer_group = ? AND event_id = ?";
    private static final String OF_TOPIC = " FROM inbox_parked p WHERE consumer_group = ? AND topic = ?";
    private static final String APPLIED = " AND EXISTS (SELECT 1 FROM inbox_events e "
            + "WHERE e.consumer_group = p.consumer_group AND e.event_id = p.event_id)";
    private static final String OTHER = "SELECT event_id" + OF_TOPIC + " AND record_key = ? AND event_id <> ?";
    private static final String EARLIER = " AND kafka_partition = ? AND kafka_offset < ?";
    private static final String INSERT = "INSERT INTO inbox_parked "
            + "(consumer_group, event_id, topic, record_key, kafka_partition, kafka_offset) VALUES ";

    /** Whether the event has a row, and whether it is behind another that has. */
    public record Standing(boolean parked, boolean behind) {
        public static final Standing FREE = new Standing(false, false);
    }

    /** The keys of one topic that may have a row. The others need no lookup. */
    private static final class Keys {
        final Map<String, Long> added = new HashMap<>();
        Set<String> loaded = new HashSet<>();
        Long loadedAt;
        boolean loading;
    }

    private record OfKey(Sql sql, String group, String topic, String key) implements ParkedOrder.Rows {
        @Override
        public List<String> first(int limit) throws SQLException {
            return sql.texts("SELECT event_id" + OF_TOPIC + " AND record_key = ? "
                    + "ORDER BY parked_at, kafka_partition, kafka_offset LIMIT " + limit, group, topic, key);
        }

        @Override
        public boolean isOpen(String id) throws SQLException {
            // A condition on the topic would invite the index of keys, which has all of this key's rows.
            List<String> applied = sql.texts("SELECT (SELECT 1 FROM inbox_events WHERE consumer_group = ? "
                    + "AND event_id = ?) FROM " + OWN, group, id, group, id);
            if (!applied.isEmpty() && applied.get(0) != null) {
                sql.update("DELETE FROM " + OWN, group, id);
                return false;
            }
            return !applied.isEmpty();
        }
    }

    private final String group;
    private final OnFailure onFailure;
    private final Sql.Apart apart;
    private final Map<String, Keys> topics = new ConcurrentHashMap<>();
    private final ParkedOrder order = new ParkedOrder();

    public ParkedTable(String group, OnFailure onFailure, Sql.Apart apart) {
        this.group = group;
        this.onFailure = onFailure;
        this.apart = apart;
    }

    /** Is called at an assignment, because the partition's previous owner may have parked keys. */
    public void forget(String topic) {
        topics.remove(topic);
    }

    /** Is called on going back, because the database may have other rows. */
    public void forgetAll() {
        topics.clear();
        order.clear();
    }

    /** It has a transaction of its own, because on MySQL its reads would start the handler's snapshot. */
    Standing lookUp(Delivery delivery) {
        if (!delivery.repair && !mayHave(delivery)) {
            return Standing.FREE;
        }
        return apart.run(sql -> {
            boolean own = !sql.texts("SELECT event_id FROM " + OWN, group, delivery.parkedId()).isEmpty();
            if (onFailure != OnFailure.DEAD_LETTER || delivery.keyText() == null || (own && !delivery.replayed)) {
                return new Standing(own, false);
            }
            var rows = new OfKey(sql, group, delivery.originTopic, delivery.keyText());
            if (own) {
                return new Standing(true, order.isBehind(List.of(rows.topic(), rows.key()), delivery.parkedId(), rows));
            }
            for (List<String> other = other(sql, delivery); !other.isEmpty(); other = other(sql, delivery)) {
                if (rows.isOpen(other.get(0))) {
                    return new Standing(false, true);
                }
            }
            return Standing.FREE;
        });
    }

    private List<String> other(Sql sql, Delivery it) throws SQLException {
        return it.replayed
                ? sql.texts(OTHER + EARLIER + " LIMIT 1",
                        group, it.originTopic, it.keyText(), it.parkedId(), it.originPartition(), it.originOffset())
                : sql.texts(OTHER + " LIMIT 1", group, it.originTopic, it.keyText(), it.parkedId());
    }

    public long countKeys(String topic) {
        if (onFailure != OnFailure.DEAD_LETTER) {
            return 0;
        }
        Keys keys = keys(topic, null);
        synchronized (keys) {
            return keys.loaded.size() - (keys.loaded.contains(null) ? 1 : 0);
        }
    }

    /** The check runs first, in the row's transaction. */
    void park(Delivery it, Sql.Work<Void> check) {
        apart.run(sql -> {
            check.run(sql);
            return sql.briefly(brief -> insert(brief, "(?, ?, ?, ?, ?, ?)",
                    group, it.parkedId(), it.originTopic, it.keyText(), it.originPartition(), it.originOffset()));
        });
        Keys keys = topics.get(it.originTopic);
        if (keys != null) {
            synchronized (keys) {
                keys.added.put(it.keyText(), System.nanoTime());
            }
        }
    }

    /** Runs in the transaction that applies a replay. */
    int unpark(Sql sql, Delivery it) throws SQLException {
        if (it.isRelease()) {
            return sql.update(
                    "DELETE FROM inbox_parked WHERE consumer_group = ? AND topic = ? AND record_key = ?" + EARLIER,
                    group, it.originTopic, it.keyText(), it.originPartition(), it.originOffset());
        }
        return sql.update("DELETE FROM " + OWN, group, it.parkedId());
    }

    /**
     * On MySQL, a handler's DDL commits its inbox row, and the process can die before it finds out. So a marker stands
     * in this table while the handler runs. It is only ever seen if such a commit has saved it.
     */
    void mark(Sql sql, List<Delivery> deliveries) throws SQLException {
        insert(sql, Sql.repeat("('', ?, '', NULL, 0, 0)", deliveries.size()), markers(deliveries));
    }

    /** For a list, a server would scan a table that is this small, and wait for the other workers' markers. */
    boolean unmark(Sql sql, List<Delivery> deliveries) throws SQLException {
        Object[] markers = markers(deliveries);
        if (markers.length > 1 && sql.database() == Database.MYSQL) {
            return sql.update("DELETE /*+ INDEX(inbox_parked PRIMARY) */ FROM inbox_parked WHERE consumer_group = '' "
                    + "AND event_id IN (" + Sql.repeat("?", markers.length) + ")", markers) == markers.length;
        }
        // MariaDB follows no hint here. The markers were inserted together, so one count tells of all.
        try (var delete = sql.prepare("DELETE FROM " + OWN, "", markers[0])) {
            boolean found = delete.executeUpdate() == 1;
            for (int i = 1; i < markers.length; i++) {
                delete.setObject(2, markers[i]);
                delete.addBatch();
            }
            if (markers.length > 1) {
                delete.executeBatch();
            }
            return found;
        }
    }

    private Object[] markers(List<Delivery> deliveries) {
        return deliveries.stream().map(this::marker).toArray();
    }

    boolean isUnfinished(Sql sql, Delivery delivery) throws SQLException {
        String applied = " AND EXISTS (SELECT 1 FROM inbox_events WHERE consumer_group = ? AND event_id = ?)";
        return !sql.texts("SELECT 1 FROM " + OWN + applied, "", marker(delivery), group, delivery.id).isEmpty();
    }

    private String marker(Delivery delivery) {
        return Sha256.hex(group + "\0" + delivery.id);
    }

    private static int insert(Sql sql, String rows, Object... values) throws SQLException {
        boolean mysql = sql.database().isMySqlOrMariaDb();
        String onConflict = mysql ? " ON DUPLICATE KEY UPDATE topic = topic" : " ON CONFLICT DO NOTHING";
        return sql.update(INSERT + rows + onConflict, values);
    }

    private boolean mayHave(Delivery delivery) {
        if (onFailure == OnFailure.HOLD) {
            return false;
        }
        Keys keys = keys(delivery.originTopic, delivery.fetchedAt);
        synchronized (keys) {
            return !(keys.loaded.isEmpty() && keys.added.isEmpty()) && (keys.loaded.size() > MAX_KEYS
                    || keys.loaded.contains(delivery.keyText()) || keys.added.containsKey(delivery.keyText()));
        }
    }

    /** Does the same for the events of one partition. With more keys than it remembers, that takes one lookup. */
    Predicate<Delivery> mayHaveAmong(List<Delivery> batch) {
        var ofTopics = new HashMap<String, Predicate<Delivery>>();
        batch.stream().collect(Collectors.groupingBy(it -> it.originTopic))
                .forEach((topic, part) -> ofTopics.put(topic, mayHaveAmong(topic, part)));
        return delivery -> ofTopics.get(delivery.originTopic).test(delivery);
    }

    private Predicate<Delivery> mayHaveAmong(String topic, List<Delivery> batch) {
        if (!hasTooMany(topic, batch.get(batch.size() - 1).fetchedAt)) {
            return this::mayHave;
        }
        var queries = new StringJoiner(" UNION ");
        var parameters = new ArrayList<Object>();
        // An event without a key can only have a row of its own.
        batch.stream().collect(Collectors.groupingBy(it -> it.keyText() == null ? "event_id" : "record_key",
                Collectors.mapping(it -> it.keyText() == null ? it.parkedId() : it.keyText(), Collectors.toSet())))
                .forEach((column, values) -> {
                    queries.add("SELECT DISTINCT record_key" + OF_TOPIC + " AND " + column + " IN ("
                            + Sql.repeat("?", values.size()) + ")");
                    Collections.addAll(parameters, group, topic);
                    parameters.addAll(values);
                });
        var found = new HashSet<>(apart.<List<String>>run(sql -> sql.texts(queries.toString(), parameters.toArray())));
        return delivery -> found.contains(delivery.keyText());
    }

    private boolean hasTooMany(String topic, Long since) {
        if (onFailure == OnFailure.HOLD) {
            return false;
        }
        Keys keys = keys(topic, since);
        synchronized (keys) {
            return keys.loaded.size() > MAX_KEYS;
        }
    }

    /** Another member may have parked a backfilled record's key, so the keys must be newer than its fetch. */
    private Keys keys(String topic, Long since) {
        Keys keys = topics.computeIfAbsent(topic, name -> new Keys());
        long began = System.nanoTime();
        boolean isFirst;
        synchronized (keys) {
            isFirst = keys.loadedAt == null;
            // One worker loads them a little early, or all would do it at once when they expire.
            if (!isFirst && began - keys.loadedAt <= RELOAD_AFTER.toNanos() * (keys.loading ? 1 : 0.8)
                    && (since == null || keys.loadedAt - since >= 0)) {
                return keys;
            }
            keys.loading = true;
        }
        List<String> loaded = apart.run(sql -> {
            if (isFirst) { // Older members leave the rows of events that they have applied.
                for (String id : sql.texts("SELECT event_id" + OF_TOPIC + APPLIED + " LIMIT 1000", group, topic)) {
                    sql.update("DELETE FROM " + OWN, group, id);
                }
            }
            return sql.texts("SELECT DISTINCT record_key" + OF_TOPIC + " LIMIT " + (MAX_KEYS + 1), group, topic);
        });
        synchronized (keys) {
            if (keys.loadedAt == null || began - keys.loadedAt > 0) {
                keys.loaded = new HashSet<>(loaded);
                keys.loadedAt = began;
                keys.loading = false;
                keys.added.values().removeIf(at -> at - began < 0);
            }
        }
        return keys;
    }
}
