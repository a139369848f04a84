package io.github.postrider.spring.internal.backlog;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.postrider.spring.PostriderConsumer.Wait;
import io.github.postrider.spring.RetryAfterException;
import io.github.postrider.spring.Service;
import io.github.postrider.spring.internal.backlog.Delivery.Step;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.Failure.Kind;
import io.github.postrider.spring.internal.base.GroupOptions.OnFailure;
import io.github.postrider.spring.internal.inbox.Handlers;
import io.github.postrider.spring.internal.kafka.Reports;
import io.github.postrider.spring.internal.position.Position;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Random;
import java.util.Set;
import java.util.stream.LongStream;
import java.util.stream.Stream;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.TopicPartition;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Order, retries and the failure policy, on a clock that the test moves. */
class BacklogTest {
    private static final Duration SECOND = Duration.ofSeconds(1);

    private long now = Long.MAX_VALUE - 5; // The clock's origin is arbitrary, so it may overflow.
    private final Backlog backlog = new Backlog(policy(OnFailure.DEAD_LETTER), 2, () -> {}, () -> now);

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
                backlog.end(ended, fails ? after(SECOND) : null);
                if (!fails) {
                    finished.get(ended.partition.partition()).add(ended.record.offset());
                }
            }
            pass(Duration.ofMillis(200));
        }
        assertThat(finished.values()).containsOnly(LongStream.range(0, 50).boxed().toList());
        assertThat(backlog.sizes(new TopicPartition("events", 0)).unfinished()).isZero();
    }

    @Test
    void retryWaitsWithoutAWorkerAndKeepsItsOffset() {
        backlog.add(records(0, 2));
        backlog.add(records(1, 1));
        Delivery failing = backlog.begin();
        failing.lastFailure = "the handler failed";
        backlog.end(failing, after(SECOND));
        backlog.end(backlog.begin(), null);

        assertThat(backlog.begin()).isNull();
        assertThat(backlog.snapshots().get(failing.partition).oldest()).isSameAs(failing);
        assertThat(Reports.waits(backlog.snapshots()))
                .containsExactly(new Wait("events", 0, 0, null, 1, "the handler failed"));
        pass(SECOND);
        assertThat(backlog.begin()).isSameAs(failing);
    }

    @Test
    void slowRetryRestsButFirstAttemptsDoNot() {
        backlog.add(records(0, 1));
        backlog.end(backlog.begin(), after(Duration.ZERO));
        pass(SECOND);
        Delivery slow = backlog.begin();
        pass(Duration.ofSeconds(8));
        backlog.end(slow, after(Duration.ZERO));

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
        assertThat(backlog.snapshots().get(first.partition).oldest().record.offset()).isOne();
    }

    @Test
    void isStuckOnlyWhileNoWorkerIsFree() throws InterruptedException {
        backlog.add(records(0, 1));
        backlog.add(records(1, 1));
        backlog.begin();
        pass(Duration.ofSeconds(10));
        assertThat(Reports.waits(backlog.snapshots())).isEmpty();
        assertThat(backlog.stuckFor()).isZero();

        backlog.begin();
        pass(SECOND);
        assertThat(backlog.stuckFor()).isEqualTo(SECOND);
        assertThat(Reports.waits(backlog.snapshots())).extracting(Wait::reason)
                .containsExactly("its handler has run for 11 s");
        assertThat(backlog.stop(Duration.ZERO)).hasSize(2);
        assertThat(backlog.take()).isNull();
    }

    @Test
    @Timeout(180)
    void otherKeysStepAroundAnyNumberOfWaitingOnes() {
        for (int key = 0; key < 50_000; key++) {
            String bad = "bad" + key;
            backlog.add(List.of(keyed(3 * key, bad), keyed(3 * key + 1, bad), keyed(3 * key + 2, "ok")));
            backlog.end(backlog.begin(), key == 40_000 ? failure(Kind.TIMEOUT) : after(SECOND));
            Delivery next = backlog.begin();
            assertThat(next.record.offset()).isEqualTo(3L * key + 2);
            backlog.end(next, null);
        }
        assertThat(backlog.snapshots().values()).allMatch(snapshot -> snapshot.oldest().record.offset() == 0);
        pass(Duration.ofMinutes(1));
        assertThat(Reports.metadata("group.dead", Position.mark(0, 1799132400000L, "f".repeat(32)),
                backlog.snapshots().get(new TopicPartition("events", 0))))
                .contains("\"keys\":50000", "retry-after", "timeout")
                .hasSizeLessThanOrEqualTo(Reports.METADATA_BYTES);
    }

    @Test
    void dueRetriesNeitherStarveNewEventsNorAreStarved() {
        for (int key = 0; key < 1000; key++) {
            backlog.add(List.of(keyed(key, "bad" + key)));
            backlog.end(backlog.begin(), after(SECOND));
        }
        pass(SECOND);
        backlog.add(LongStream.range(1000, 2000).mapToObj(offset -> keyed(offset, "ok")).toList());
        int retries = 0;
        for (int step = 0; step < 300; step++) {
            Delivery next = backlog.begin();
            pass(Duration.ofMillis(1));
            retries += next.attempts - 1;
            backlog.end(next, next.attempts > 1 ? after(SECOND) : null);
        }
        assertThat(retries).isBetween(50, 150);
    }

    @Test
    void waitingRecordKeepsNoErrorAndGetsItsHeadersBack() {
        Delivery event = Service.delivery("e1", "Created", "{}");
        event.record.headers().add("空", null).add("event_id", new byte[0]);
        var headers = List.of(event.record.headers().toArray());
        backlog.add(List.of(event));
        backlog.end(backlog.begin(), Failure.of(new IllegalStateException()));
        assertThat(event.failure).isNull();
        pass(SECOND);
        assertThat(backlog.begin().record.headers()).containsExactlyElementsOf(headers);
    }

    @Test
    void keyGoesOnOnlyAfterTheCopyAndTheRow() {
        backlog.add(List.of(keyed(0, "a"), keyed(1, "a")));
        Delivery bad = backlog.begin();
        backlog.end(bad, failure(Kind.PERMANENT));
        assertThat(backlog.takeCopies()).containsExactly(bad);
        assertThat(backlog.takeCopies()).isEmpty();
        assertThat(backlog.begin()).isNull();

        backlog.resume(bad, Step.PARK, Duration.ZERO);
        backlog.end(backlog.begin(), failure(Kind.UNAVAILABLE));
        pass(SECOND);
        assertThat(backlog.begin()).isSameAs(bad);
        assertThat(bad.attempts).isOne();
        backlog.end(bad, null);
        assertThat(backlog.begin().record.offset()).isOne();
    }

    @Test
    void outageIsTriedWithOneRecordOfAPartition() {
        backlog.add(List.of(keyed(0, "a"), keyed(1, "b")));
        backlog.end(backlog.begin(), failure(Kind.UNREACHABLE));
        assertThat(backlog.begin()).isNull();
    }

    @Test
    void failingHandlerGetsFifteenMinutesAndOutagesDoNotCount() {
        Policy policy = policy(OnFailure.DEAD_LETTER);
        Delivery event = Service.delivery("e1", "Created", "{}");
        for (int i = 0; i < 1000; i++) {
            assertThat(policy.pause(event, failure(Kind.UNAVAILABLE), SECOND)).isLessThan(Duration.ofSeconds(6));
            assertThat(policy.pause(event, after(SECOND), SECOND)).isEqualTo(SECOND);
        }
        assertThat(Stream.generate(() -> policy.pause(event, failure(Kind.RETRIABLE), Duration.ZERO))
                .takeWhile(pause -> pause != null).reduce(Duration::plus)).contains(Duration.ofMinutes(15));
        assertThat(policy.pause(event, failure(Kind.DISCONNECTED), SECOND)).isNotNull();
        assertThat(policy.pause(event, failure(Kind.DISCONNECTED), SECOND)).isNull();
        assertThat(policy(OnFailure.HOLD).pause(event, failure(Kind.PERMANENT), SECOND)).isNotNull();
    }

    @Test
    void unknownTypeWaitsOnceForEachType() {
        Policy policy = policy(OnFailure.DEAD_LETTER);
        Failure unknown = failure(Kind.UNKNOWN_TYPE);
        assertThat(policy.pause(Service.delivery("e1", "New", "{}"), unknown, SECOND)).isNotNull();
        pass(Duration.ofMinutes(15));
        assertThat(policy.pause(Service.delivery("e2", "New", "{}"), unknown, SECOND)).isNull();
        assertThat(policy.pause(Service.delivery("e3", "Newer", "{}"), unknown, SECOND)).isNotNull();
    }

    @Test
    void aReportHasAnErrorsClassAndItsPlaceInTheServiceButNoText() {
        var error = new IllegalStateException("secret");
        error.setStackTrace(new StackTraceElement[] {
            new StackTraceElement("java.util.Objects", "check", "Objects.java", 1),
            new StackTraceElement("com.zaxxer.hikari.Pool", "take", "Pool.java", 2),
            new StackTraceElement("com.shop.ledger.Accounts", "find", "Accounts.java", 3),
            new StackTraceElement("com.shop.points.Points", "on", "Points.java", 4),
            new StackTraceElement(Handlers.class.getName(), "handle", "Handlers.java", 5),
            new StackTraceElement("io.micrometer.Observation", "observe", "Observation.java", 6)});
        backlog.add(records(0, 1));
        backlog.add(records(1, 1));
        backlog.end(backlog.begin(), Failure.of(error));
        backlog.end(backlog.begin(), failure(Kind.TIMEOUT));
        pass(Duration.ofMinutes(1));
        assertThat(Reports.metadata("group.dead", "", backlog.snapshots().get(new TopicPartition("events", 0))))
                .contains("\"class\":\"IllegalStateException\",\"place\":\"Accounts.java:3\"").doesNotContain("secret");
        assertThat(Reports.metadata("group.dead", "", backlog.snapshots().get(new TopicPartition("events", 1))))
                .contains("timeout").doesNotContain("class", "place");
    }

    private Policy policy(OnFailure onFailure) {
        return new Policy(Service.properties(onFailure), () -> now);
    }

    private static Failure after(Duration delay) {
        return Failure.of(new RetryAfterException(delay));
    }

    private static Delivery keyed(long offset, String key) {
        return new Delivery(new ConsumerRecord<>("events", 0, offset, key.getBytes(UTF_8), new byte[0]), "");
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
