package io.github.postrider.spring.internal.kafka;

import io.github.postrider.spring.PostriderConsumer.Deleted;
import io.github.postrider.spring.internal.base.Loggers;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.TopicPartition;
import org.slf4j.Logger;

/** Tells the log and the status of the records that Kafka deleted before the group had read them. */
final class Gaps {
    private static final Logger log = Loggers.named("Gaps");
    private static final int KEPT = 100;
    private static final Duration REMINDER = Duration.ofMinutes(1);

    private final String group;
    private final Deque<Deleted> history = new ArrayDeque<>();
    private final Map<TopicPartition, Deleted> open = new HashMap<>();
    private long reminded;

    Gaps(String group) {
        this.group = group;
    }

    /** The consumer goes on after this one. */
    synchronized void pass(Deleted gap) {
        remember(gap);
        log.error("{}; unless they held only markers and aborted records, events are lost; "
                + "see docs/runbook.md#when-kafka-deletes-unread-records", describe(gap));
    }

    /** Its partition waits until it is closed. */
    synchronized void open(Deleted gap) {
        if (open.isEmpty()) {
            reminded = System.nanoTime();
        }
        if (!gap.equals(open.put(new TopicPartition(gap.topic(), gap.partition()), gap))) {
            remember(gap);
            log.error("{}", advise(gap));
        }
    }

    synchronized void close(TopicPartition partition) {
        open.remove(partition);
    }

    synchronized void closeAll() {
        open.clear();
    }

    synchronized void remind() {
        if (System.nanoTime() - reminded >= REMINDER.toNanos()) {
            reminded = System.nanoTime();
            open.values().forEach(gap -> log.error("{}", advise(gap)));
        }
    }

    /** Returns null if no partition waits. */
    synchronized String error() {
        return open.values().stream().findFirst().map(this::advise).orElse(null);
    }

    synchronized List<Deleted> history() {
        return List.copyOf(history);
    }

    private void remember(Deleted gap) {
        history.remove(gap);
        history.add(gap);
        if (history.size() > KEPT) {
            history.remove();
        }
    }

    private String advise(Deleted gap) {
        return describe(gap) + ", so that partition waits; to get their events from the outbox, run with the relay's "
                + "configuration: postrider inbox backfill --inbox " + group + "=URL; to accept the loss, run "
                + "postrider inbox resume --group " + group + "; see docs/operate/recipes.md#closing-a-gap";
    }

    private String describe(Deleted gap) {
        return "Kafka deleted the offsets " + gap.firstOffset() + " to " + gap.lastOffset() + " of " + gap.topic() + "-"
                + gap.partition() + " before the group " + group + " read them";
    }
}
