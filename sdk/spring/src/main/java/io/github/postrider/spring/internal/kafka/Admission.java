package io.github.postrider.spring.internal.kafka;

import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.Failure.Kind;
import io.github.postrider.spring.internal.base.GroupSettings;
import io.github.postrider.spring.internal.position.Position.Row;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.CompletableFuture;

/** Keeps a database without positions from taking over a group that has read its topics with another one. */
public final class Admission {
    // Its data is thrown away as often as a developer's database, but not at the same times.
    static final String DEV_CLUSTER = "postrider-dev";

    /** The id of each event topic, and whether a member with positions has committed one of the group's offsets. */
    public record History(String clusterId, Map<String, String> topicIds, boolean marked) {
        public boolean admits(Set<Row> rows) {
            return !marked || DEV_CLUSTER.equals(clusterId) || topicIds.entrySet().stream().anyMatch(topic -> {
                String stream = Row.of(topic.getKey(), "", 0).stream();
                return rows.stream()
                        .anyMatch(it -> it.stream().equals(stream) && it.topicId().equals(topic.getValue()));
            });
        }
    }

    private final GroupSettings properties;
    // It outlasts a stop, because Spring pauses the cached contexts of tests, which empty their tables.
    private volatile boolean passed;

    public Admission(GroupSettings properties) {
        this.properties = properties;
    }

    /** Is called when the database has turned out to be another one. */
    void forget() {
        passed = false;
    }

    /** The rows must be read after the answer, since a member saves its row before it marks an offset. */
    CompletableFuture<History> ask(Logs logs) {
        return passed || properties.options().continueOnLoss()
                ? CompletableFuture.completedFuture(new History(null, Map.of(), false))
                : logs.history(properties.options().topics());
    }

    void require(History history, Set<Row> rows) {
        if (!history.admits(rows)) {
            throw new Failure(Kind.UNAVAILABLE, """
                    the group %1$s has read its topics with another database, and this one has none of its positions
                    if this is another service or environment, give it another group name
                    to read the topics again, skipping what this inbox has, run: \
                    postrider inbox rewind --group %1$s --to oldest --topics %2$s
                    to go on from Kafka's offsets, run: postrider inbox resume --group %1$s"""
                    .formatted(properties.group(), String.join(",", new TreeSet<>(properties.options().topics()))));
        }
        passed = true;
    }
}
