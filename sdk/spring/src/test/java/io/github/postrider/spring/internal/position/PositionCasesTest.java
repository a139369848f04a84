package io.github.postrider.spring.internal.position;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import com.jayway.jsonpath.JsonPath;
import io.github.postrider.spring.Service;
import io.github.postrider.spring.internal.backlog.Delivery;
import io.github.postrider.spring.internal.base.GroupOptions.OnFailure;
import io.github.postrider.spring.internal.inbox.Originals;
import io.github.postrider.spring.internal.kafka.Admission;
import io.github.postrider.spring.internal.kafka.Logs;
import io.github.postrider.spring.internal.kafka.Reports;
import io.github.postrider.spring.internal.position.Position.Mark;
import io.github.postrider.spring.internal.position.Position.Row;
import io.github.postrider.spring.internal.position.Position.Start;
import io.github.postrider.spring.internal.position.ServerWatch.Rows;
import io.github.postrider.spring.internal.position.ServerWatch.Verdict;
import java.io.File;
import java.io.IOException;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.stream.Collectors;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.Uuid;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

/** Compares the positions with the cases that the three languages share. */
class PositionCasesTest {
    private static final Map<String, Mark> MARKS = Map.of("matching", Mark.SAVED, "other-topic", Mark.STALE,
            "other-offset", Mark.UNMARKED, "none", Mark.UNMARKED);

    @Test
    void rowsHaveTheSharedNames() throws IOException {
        assertThat(cases("rows")).isNotEmpty().allSatisfy(it ->
                assertThat(Row.of((String) it.get("topic"), topicId(it), (int) it.get("partition")))
                        .isEqualTo(new Row((String) it.get("stream"), (String) it.get("key"))));
    }

    @Test
    void marksAreReadAndWritten() throws IOException {
        List<Map<String, Object>> marks = cases("marks");
        assertThat(marks).allSatisfy(it ->
                assertThat(Mark.of((String) it.get("metadata"), number(it, "offset"), topicId(it)))
                        .isEqualTo(MARKS.get(it.get("mark"))));
        String first = (String) marks.get(0).get("metadata");
        assertThat(Reports.plain("g.dead", Position.mark(7, Position.assigned(first), topicId(marks.get(0)))))
                .isEqualTo(first);
    }

    @ParameterizedTest
    @ValueSource(strings = {"\0", "\0\0", " ", "}", "{\"position\":8}"})
    void whatFollowsAMarkIsIgnored(String rest) {
        String metadata = "postrider waiting={ \"owned\" : true,\n\"assigned\":1799132400000,\"position\" : 7}" + rest;
        assertThat(Mark.of(metadata, 7, "")).isEqualTo(Mark.SAVED);
        assertThat(Position.assigned(metadata)).isEqualTo(1799132400000L);
        assertThat(Position.isOwned(metadata)).isTrue();
    }

    @ParameterizedTest
    @ValueSource(strings = {"", "null", "{\"position\":7,}", "{\"position\":7,\"at\":}", "{\"position\":7.5}",
        "{\"position\":-7}", "{\"position\":18446744073709551623}", "{\"partitions\":[{\"position\":7}]}"})
    void unreadableMarkCountsAsAnOperatorsSkip(String json) {
        Mark mark = Mark.of("postrider waiting=" + json, 7, "");
        assertThat(mark).isEqualTo(Mark.UNMARKED);
        assertThat(Start.of(7, mark, 3, false, 0, 9)).isEqualTo(new Start(7, 7));
        assertThat(Start.skips(7, mark, 3, 9)).isTrue();
    }

    @Test
    void partitionsStartAsTheCasesSay() throws IOException {
        assertThat(cases("starts")).isNotEmpty().allSatisfy(it -> {
            long logStart = number(it, "log_start");
            Start start = Start.of(number(it, "offset"), MARKS.get(it.get("mark")), number(it, "row"),
                    Position.isMissed(number(it, "since"), number(it, "assigned")), logStart, number(it, "log_end"));
            assertThat(start.row()).isEqualTo(number(it, "row_after"));
            assertThat(start.row() < logStart).isEqualTo(it.get("gap"));
            assertThat(start.row() < logStart ? Position.NONE : start.offset()).isEqualTo(number(it, "start"));
            long offset = number(it, "offset");
            assertThat(Start.skips(offset, MARKS.get(it.get("mark")), number(it, "row"), number(it, "log_end"))
                    ? List.of((int) number(it, "row"), (int) offset - 1) : null).isEqualTo(it.get("skipped"));
        });
    }

    @Test
    void consumersJoinAsTheCasesSay() throws IOException {
        assertThat(cases("joins")).isNotEmpty().allSatisfy(it -> {
            var ids = new HashMap<String, String>();
            JsonPath.<List<Map<String, Object>>>read(it, "topics")
                    .forEach(topic -> ids.put((String) topic.get("topic"), topicId(topic)));
            var rows = JsonPath.<List<List<String>>>read(it, "rows").stream()
                    .map(row -> new Row(row.get(0), row.get(1)));
            boolean marked = JsonPath.<List<String>>read(it, "topics[*].marks[*]").contains("matching");
            assertThat(new Admission.History((String) it.get("cluster_id"), ids, marked)
                    .admits(rows.collect(Collectors.toSet()))).isEqualTo(it.get("joins"));
        });
    }

    @Test
    void roundsEndAsTheCasesSay() throws IOException {
        assertThat(cases("rounds")).isNotEmpty().allSatisfy(it -> assertThat(Verdict.of((boolean) it.get("same_server"),
                (boolean) it.get("same_database"), (boolean) it.get("same_table"),
                Rows.valueOf(constant(it, "positions")), (boolean) it.get("key_waits")))
                .isEqualTo(Verdict.valueOf(constant(it, "then"))));
    }

    @Test
    void restartMakesAnotherServerButAClustersOtherNodeDoesNot() {
        Server alone = Server.mysql(Map.of("server_uuid", "a", "Uptime", "50", "wsrep_cluster_state_uuid", ""), 100);
        assertThat(Server.mysql(Map.of("server_uuid", "a", "Uptime", "58"), 110).isSame(alone)).isTrue();
        assertThat(Server.mysql(Map.of("server_uuid", "a", "Uptime", "57"), 110).isSame(alone)).isFalse();
        assertThat(Server.mysql(Map.of("server_uuid", "b", "Uptime", "50"), 100).isSame(alone)).isFalse();
        for (String cluster : List.of("wsrep_cluster_state_uuid", "group_replication_group_name", "neither")) {
            assertThat(Server.mysql(Map.of(cluster, "c", "hostname", "a", "Uptime", "5"), 100)
                    .isSame(Server.mysql(Map.of(cluster, "c", "hostname", "b", "Uptime", "5"), 100)))
                    .isEqualTo(!cluster.equals("neither"));
        }
    }

    @Test
    void replaysWaitAsTheCasesSay() throws IOException {
        var originals = new Originals(Service.properties(OnFailure.DEAD_LETTER), null);
        assertThat(cases("replays")).isNotEmpty().allSatisfy(it -> {
            byte[] one = {'1'};
            var record = new ConsumerRecord<>("group.replay", 0, 0, (boolean) it.get("has_key") ? one : null, one);
            record.headers().add("postrider_dead_topic", "events".getBytes(UTF_8))
                    .add((boolean) it.get("skipped") ? "postrider_origin_skipped" : "other", one)
                    .add(it.containsKey("backfilled") ? "postrider_replay_backfill" : "other", one)
                    .add((boolean) it.get("discard") ? "postrider_replay_discard" : "other", one);
            assertThat(originals.mayWait(new Delivery(record, "group.replay"), (boolean) it.get("has_row"))
                    && Originals.isAhead(number(it, "offset"), number(it, "position"), number(it, "log_end")))
                    .isEqualTo(it.get("waits"));
        });
    }

    private static String constant(Map<String, Object> row, String name) {
        return row.get(name).toString().toUpperCase(Locale.ROOT).replace('-', '_');
    }

    private static List<Map<String, Object>> cases(String name) throws IOException {
        return JsonPath.parse(new File("../position-cases.json")).read("$." + name);
    }

    private static long number(Map<String, Object> row, String name) {
        return row.get(name) == null ? Position.NONE : ((Number) row.get(name)).longValue();
    }

    private static String topicId(Map<String, Object> row) {
        String hex = (String) row.get("topic_id");
        return Logs.hex(new Uuid(Long.parseUnsignedLong(hex, 0, 16, 16), Long.parseUnsignedLong(hex, 16, 32, 16)));
    }
}
