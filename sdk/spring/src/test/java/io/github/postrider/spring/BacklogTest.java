package io.github.postrider.spring;

import static org.assertj.core.api.Assertions.assertThat;

import io.github.postrider.spring.Failure.Kind;
import io.github.postrider.spring.PostriderConsumer.Wait;
import io.github.postrider.spring.PostriderProperties.InitializeSchema;
import io.github.postrider.spring.PostriderProperties.OnFailure;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Random;
import java.util.Set;
import java.util.stream.LongStream;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.TopicPartition;
import org.junit.jupiter.api.Test;

/** Order, retries and the failure policy, on a clock that the test moves. */
class BacklogTest {
    private static final Duration SECOND = Duration.ofSeconds(1);

    private long now = Long.MAX_VALUE - 5; // The clock's origin is arbitrary, so it may overflow.
    private final Backlog backlog = new Backlog(2, () -> now);

    @Test
    void eachPartitionIsHandledInOrderAndOneRecordAtATime() {
        var random = new Random(1);
        var finished = new HashMap<Integer, List<Long>>();
        for (int partition = 0; partition < 5; partition++) {
            backlog.add(records(partition, 50));
            finished.put(partition, new ArrayList<>());
        }
        var atWork = new ArrayList<Delivery>();
        for (int step = 0; step < 5000; step++) {
            Delivery begun = atWork.size() < 2 ? backlog.begin() : null;
            if (begun != null) {
                assertThat(atWork).noneMatch(other -> other.partition.equals(begun.partition));
                atWork.add(begun);
            } else if (!atWork.isEmpty()) {
                Delivery ended = atWork.remove(random.nextInt(atWork.size()));
                boolean fails = random.nextInt(4) == 0;
                backlog.end(ended, fails ? SECOND : null);
                if (!fails) {
                    finished.get(ended.partition.partition()).add(ended.record.offset());
                }
            }
            pass(Duration.ofMillis(200));
        }
        assertThat(finished.values()).containsOnly(LongStream.range(0, 50).boxed().toList());
        assertThat(backlog.bytes(new TopicPartition("events", 0))).isZero();
    }

    @Test
    void retryWaitsWithoutAWorkerAndKeepsItsOffset() {
        backlog.add(records(0, 2));
        backlog.add(records(1, 1));
        Delivery failing = backlog.begin();
        failing.lastFailure = "the handler failed";
        backlog.end(failing, SECOND);
        backlog.end(backlog.begin(), null);

        assertThat(backlog.begin()).isNull();
        assertThat(backlog.first(failing.partition)).isSameAs(failing);
        assertThat(backlog.waits()).containsExactly(new Wait("events", 0, 0, null, 1, "the handler failed"));
        pass(SECOND);
        assertThat(backlog.begin()).isSameAs(failing);
    }

    @Test
    void slowRetryRestsButFirstAttemptsDoNot() {
        backlog.add(records(0, 1));
        backlog.end(backlog.begin(), Duration.ZERO);
        Delivery slow = backlog.begin();
        pass(Duration.ofSeconds(8));
        backlog.end(slow, Duration.ZERO);

        backlog.add(records(1, 1));
        assertThat(backlog.begin().partition.partition()).isOne();
        assertThat(backlog.begin()).isNull();
        pass(Duration.ofSeconds(4));
        assertThat(backlog.begin()).isSameAs(slow);
    }

    @Test
    void reassignedPartitionWaitsForTheAttemptOfItsEarlierAssignment() throws InterruptedException {
        backlog.add(records(0, 2));
        Delivery earlier = backlog.begin();
        backlog.leave(Set.of(earlier.partition), Duration.ZERO);
        backlog.drop(Set.of(earlier.partition));
        List<Delivery> again = records(0, 2);
        backlog.add(again);

        assertThat(backlog.begin()).isNull();
        backlog.end(earlier, null);
        assertThat(backlog.begin()).isSameAs(again.get(0));
    }

    @Test
    void partitionThatIsLeavingBeginsNothing() throws InterruptedException {
        backlog.add(records(0, 2));
        Delivery first = backlog.begin();
        backlog.leave(Set.of(first.partition), Duration.ZERO);
        backlog.end(first, null);
        assertThat(backlog.begin()).isNull();
        assertThat(backlog.first(first.partition).record.offset()).isOne();
    }

    @Test
    void isStuckOnlyWhileNoWorkerIsFree() throws InterruptedException {
        backlog.add(records(0, 1));
        backlog.add(records(1, 1));
        backlog.begin();
        pass(Duration.ofSeconds(10));
        assertThat(backlog.waits()).isEmpty();
        assertThat(backlog.stuckFor()).isZero();

        backlog.begin();
        pass(SECOND);
        assertThat(backlog.stuckFor()).isEqualTo(SECOND);
        assertThat(backlog.waits()).extracting(Wait::reason).containsExactly("its handler has run for 11 s");
        assertThat(backlog.stop(Duration.ZERO)).hasSize(2);
        assertThat(backlog.take()).isNull();
    }

    @Test
    void failingHandlerGetsTwentySecondsAndOutagesDoNotCount() {
        Policy policy = policy(OnFailure.DEAD_LETTER);
        Delivery event = Service.delivery("e1", "Created", "{}");
        for (event.attempts = 1; event.attempts < 100; event.attempts++) {
            assertThat(policy.givesUp(event, failure(Kind.UNAVAILABLE))).isFalse();
            policy.scheduleRetry(event, failure(Kind.UNAVAILABLE), SECOND);
        }
        Duration waited = Duration.ZERO;
        while (!policy.givesUp(event, failure(Kind.RETRIABLE))) {
            waited = waited.plus(policy.scheduleRetry(event, failure(Kind.RETRIABLE), Duration.ZERO));
        }
        assertThat(waited).hasSeconds(20);
        assertThat(Kind.values()).noneMatch(kind -> policy(OnFailure.HOLD).givesUp(event, failure(kind)));
    }

    @Test
    void unknownTypeWaitsOnceForEachType() {
        Policy policy = policy(OnFailure.DEAD_LETTER);
        Failure unknown = failure(Kind.UNKNOWN_TYPE);
        assertThat(policy.givesUp(Service.delivery("e1", "New", "{}"), unknown)).isFalse();
        pass(Duration.ofMinutes(15));
        assertThat(policy.givesUp(Service.delivery("e2", "New", "{}"), unknown)).isTrue();
        assertThat(policy.givesUp(Service.delivery("e3", "Newer", "{}"), unknown)).isFalse();
    }

    private Policy policy(OnFailure onFailure) {
        return new Policy(new PostriderProperties("group", Set.of("events"), false, Set.of(), onFailure,
                Duration.ofSeconds(20), Duration.ofMinutes(15), InitializeSchema.NEVER), () -> now);
    }

    private static Failure failure(Kind kind) {
        return new Failure(kind, "");
    }

    private void pass(Duration time) {
        now += time.toNanos();
    }

    private static List<Delivery> records(int partition, int count) {
        return LongStream.range(0, count).mapToObj(offset ->
                new Delivery(new ConsumerRecord<>("events", partition, offset, new byte[0], new byte[0]), "")).toList();
    }
}
