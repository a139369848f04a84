package io.github.postrider.spring.internal.backlog;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;

import io.github.postrider.spring.internal.backlog.Delivery.Step;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.Failure.Kind;
import io.github.postrider.spring.internal.base.GroupOptions;
import io.github.postrider.spring.internal.base.GroupOptions.OnFailure;
import io.github.postrider.spring.internal.base.GroupSettings;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Objects;
import java.util.Random;
import java.util.Set;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.TopicPartition;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Several keys of one partition at work, in virtual time. */
class PartitionConcurrencyTest {
    private static final TopicPartition PLACE = new TopicPartition("events", 0);

    private long now;
    private final Backlog backlog =
            new Backlog(new Policy(settings(3, 1, OnFailure.DEAD_LETTER), () -> now), 3, () -> {}, () -> now);

    @Test
    void keysRunSideBySideUpToTheLimit() {
        List<Delivery> all = add("a", "a", "b", "c", "d");
        assertThat(beginAll()).containsExactly(all.get(0), all.get(2), all.get(3));
        now += Duration.ofSeconds(11).toNanos();
        assertThat(backlog.stuckFor()).isEqualTo(Duration.ofSeconds(11));
        assertThat(backlog.snapshots().get(PLACE).blockers()).hasSize(3).allMatch(it -> it.runningFor() == now);
        backlog.end(all.get(3), null);
        assertThat(backlog.stuckFor()).isZero();
        assertThat(beginAll()).containsExactly(all.get(4));
        assertThat(backlog.oldest(PLACE)).isSameAs(all.get(0));
        backlog.end(all.get(0), null);
        assertThat(beginAll()).containsExactly(all.get(1));
    }

    @Test
    void recordsWithoutAKeyRunOneAtATime() {
        add("", "");
        assertThat(beginAll()).hasSize(1);
    }

    @Test
    void outageIsTriedWithOneRecord() {
        add("a", "b", "c", "d");
        beginAll().forEach(delivery -> backlog.end(delivery, new Failure(Kind.UNREACHABLE, "")));
        now += Duration.ofSeconds(10).toNanos();
        List<Delivery> tried = beginAll();
        assertThat(tried).hasSize(1);
        backlog.end(tried.get(0), null);
        assertThat(beginAll()).hasSize(3);
    }

    @Test
    void partitionThatReturnsWaitsForAllOfItsEarlierAttempts() {
        add("a", "b");
        List<Delivery> earlier = beginAll();
        backlog.drop(List.of(PLACE));
        List<Delivery> again = add("a", "b");
        backlog.end(earlier.get(0), null);
        assertThat(beginAll()).isEmpty();
        backlog.end(earlier.get(1), null);
        assertThat(beginAll()).isEqualTo(again);
    }

    @Test
    void slowRetriesLeaveNewEventsTheirShare() {
        add(IntStream.range(0, 2050).mapToObj(n -> (n < 50 ? "bad" : "good") + n).toArray(String[]::new));
        var slow = new Failure(Kind.RETRIABLE, "");
        for (int failed = 0; failed < 50; failed++) {
            backlog.end(backlog.begin(), slow);
        }
        var ends = new LinkedHashMap<Delivery, Integer>();
        int applied = 0;
        for (int second = 1; second <= 200; second++) {
            now += Duration.ofSeconds(1).toNanos();
            for (Delivery running : List.copyOf(ends.keySet())) {
                if (ends.remove(running, second)) {
                    backlog.end(running, running.record.offset() < 50 ? slow : null);
                    applied += running.record.offset() < 50 ? 0 : 1;
                }
            }
            backlog.takeCopies();
            for (Delivery begun : beginAll()) {
                ends.put(begun, second + (begun.record.offset() < 50 ? 10 : 1));
            }
        }
        assertThat(applied / (3 * 200.0)).isBetween(0.4, 0.9);
    }

    @ParameterizedTest
    @ValueSource(ints = {1, 2, 3, 4, 5, 6, 7, 8})
    void anyInterleavingKeepsEachKeysOrder(int seed) {
        var draw = new Random(seed);
        var unfinished = new ArrayList<>(add(draw.ints(200, 0, 6).mapToObj(n -> "k" + n).toArray(String[]::new)));
        var running = new ArrayList<Delivery>();
        Kind[] failures = {Kind.RETRIABLE, Kind.PERMANENT, Kind.UNREACHABLE};
        for (int step = 0; !unfinished.isEmpty(); step++) {
            assertThat(step).isLessThan(100_000);
            now += draw.nextInt(1_000_000_000);
            backlog.takeCopies().forEach(letter -> backlog.resume(letter, Step.PARK, Duration.ZERO));
            for (Delivery begun : beginAll()) {
                assertThat(unfinished.stream().filter(it -> Arrays.equals(it.record.key(), begun.record.key()))
                        .findFirst()).containsSame(begun);
                assertThat(running).doesNotContain(begun).hasSizeLessThan(3);
                running.add(begun);
            }
            assertThat(backlog.oldest(PLACE)).isSameAs(unfinished.get(0));
            if (!running.isEmpty()) {
                Delivery ended = running.remove(draw.nextInt(running.size()));
                int outcome = draw.nextInt(12);
                backlog.end(ended, outcome < failures.length ? new Failure(failures[outcome], "") : null);
                unfinished.removeIf(it -> it == ended && outcome >= failures.length);
            }
        }
        assertThat(backlog.bytes()).isZero();
    }

    @Test
    void optionsThatContradictItAreRefused() {
        assertThatIllegalArgumentException().isThrownBy(() -> settings(0, 1, OnFailure.SKIP))
                .withMessageContaining("at least 1");
        assertThatIllegalArgumentException().isThrownBy(() -> settings(2, 2, OnFailure.SKIP))
                .withMessageContaining("partition-concurrency or batch");
        assertThatIllegalArgumentException().isThrownBy(() -> settings(2, 1, OnFailure.HOLD))
                .withMessageContaining("order of a whole partition");
        assertThat(settings(1, 2, OnFailure.HOLD).options().batch()).isEqualTo(2);
    }

    private static GroupSettings settings(int keys, int batch, OnFailure onFailure) {
        var limit = Duration.ofMinutes(15);
        return new GroupSettings("postrider.", "group", new GroupOptions(Set.of("events"), false, Set.of(), onFailure,
                limit, limit, false, null, 3, keys, batch, null, null), null);
    }

    private List<Delivery> add(String... keys) {
        List<Delivery> added = IntStream.range(0, keys.length).mapToObj(offset -> new Delivery(
                new ConsumerRecord<>("events", 0, offset, keys[offset].getBytes(UTF_8), new byte[0]), "")).toList();
        backlog.add(added);
        return added;
    }

    private List<Delivery> beginAll() {
        return Stream.generate(backlog::begin).takeWhile(Objects::nonNull).toList();
    }
}
