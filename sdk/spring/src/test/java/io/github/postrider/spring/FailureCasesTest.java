package io.github.postrider.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import com.jayway.jsonpath.DocumentContext;
import com.jayway.jsonpath.JsonPath;
import io.github.postrider.spring.internal.backlog.Delivery;
import io.github.postrider.spring.internal.backlog.Partition;
import io.github.postrider.spring.internal.backlog.Policy;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.Failure.Kind;
import io.github.postrider.spring.internal.base.GroupOptions;
import io.github.postrider.spring.internal.base.GroupOptions.OnFailure;
import io.github.postrider.spring.internal.inbox.Metrics;
import io.github.postrider.spring.internal.inbox.MicrometerMetrics;
import io.github.postrider.spring.internal.inbox.ParkedTable;
import io.github.postrider.spring.internal.kafka.DeadLetters;
import io.github.postrider.spring.internal.kafka.ReplayWatch;
import io.github.postrider.spring.internal.kafka.Reports;
import io.micrometer.core.instrument.MeterRegistry;
import io.micrometer.core.instrument.Tag;
import io.micrometer.core.instrument.simple.SimpleMeterRegistry;
import java.io.File;
import java.io.IOException;
import java.sql.SQLException;
import java.sql.SQLTransientConnectionException;
import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.header.Header;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.postgresql.util.PSQLException;
import org.postgresql.util.ServerErrorMessage;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.context.support.GenericApplicationContext;
import org.springframework.jdbc.UncategorizedSQLException;

/** Compares the library with the cases that the three languages share. */
class FailureCasesTest {
    private static DocumentContext cases;

    @BeforeAll
    static void read() throws IOException {
        cases = JsonPath.parse(new File("../failure-cases.json"));
    }

    @Test
    void everyCodeHasItsCause() {
        var kinds = Map.of("database", Kind.UNAVAILABLE, "timeout", Kind.TIMEOUT, "disconnect", Kind.DISCONNECTED,
                "event", Kind.RETRIABLE);
        for (String database : List.of("postgres", "mysql")) {
            assertThat(rows(database)).isNotEmpty().allSatisfy(row ->
                    assertThat(Failure.of(wrapped(row)).kind).isEqualTo(kinds.get(row.get("cause"))));
        }
    }

    @Test
    void databasesTextIsReducedWhereverItWasCopied() {
        assertThat(rows("reduced_errors")).isNotEmpty().allSatisfy(row -> {
            var error = wrapped(row);
            Failure failure = Failure.of(new PermanentException("own words: " + error.getMessage(), error));
            assertThat(failure.reason()).contains("own words", "(" + row.get("text") + ")").doesNotContain("hush");
            assertThat(failure.redacted(true)).contains("(" + row.get("text") + ")").doesNotContain("hush");
        });
    }

    @Test
    void errorIsNotJudgedByItsText() {
        String text = "could not execute payment: card declined";
        assertThat(Failure.of(new PermanentException(text)).reason()).endsWith(text);
        assertThat(Failure.of(new SQLException("Connection is closed")).kind).isEqualTo(Kind.RETRIABLE);
    }

    @Test
    void permanentWinsAndAClassNeverMakesAWaitEndless() {
        var error = new IllegalStateException(new RetryAfterException(Duration.ZERO));
        assertThat(Failure.of(error).kind).isEqualTo(Kind.RETRY_AFTER);
        error.addSuppressed(new PermanentException("no"));
        assertThat(Failure.of(error).kind).isEqualTo(Kind.PERMANENT);
        var full = new SQLTransientConnectionException("pool", "53300", new SQLException("full", "53300"));
        assertThat(Failure.of(full).kind).isEqualTo(Kind.RETRIABLE);
    }

    @Test
    void keysAreStoredAlike() {
        assertThat(rows("key_texts")).isNotEmpty().allSatisfy(row -> {
            byte[] key = HexFormat.of().parseHex(row.get("hex").toString().repeat((int) row.getOrDefault("repeat", 1)));
            assertThat(new Delivery(new ConsumerRecord<>("t", 0, 0, key, key), "").keyText())
                    .isEqualTo(row.get("text"));
        });
    }

    @Test
    void headersHaveTheSharedOrder() {
        var record = new ConsumerRecord<>("events", 0, 0, new byte[0], new byte[0]);
        record.headers().add("postrider_dead_reason", "old".getBytes(UTF_8));
        var delivery = new Delivery(record, "");
        delivery.failure = new Failure(Kind.NO_ID, "");
        delivery.firstFailure = Instant.now();
        delivery.unapplied = true;
        assertThat(DeadLetters.of(Service.properties(OnFailure.SKIP), delivery).headers()).extracting(Header::key)
                .isEqualTo(cases.read("dead_letter_headers"));
        assertThat(cases.<List<String>>read("classes")).containsOnly(
                List.of(Kind.values()).stream().map(kind -> kind.deadLetterClass).toArray(String[]::new));
    }

    @Test
    void limitsAreTheSharedOnes() {
        var defaults = new Binder().bindOrCreate("postrider", GroupOptions.class);
        Map.<String, Number>ofEntries(
                Map.entry("retry_seconds", defaults.retryFor().toSeconds()),
                Map.entry("first_pause_milliseconds", Policy.FIRST_PAUSE.toMillis()),
                Map.entry("longest_pause_seconds", Policy.LONGEST_PAUSE.toSeconds()),
                Map.entry("reason_bytes", DeadLetters.REASON_BYTES),
                Map.entry("parked_id_bytes", Delivery.PARKED_ID_BYTES),
                Map.entry("remembered_parked_keys", ParkedTable.MAX_KEYS),
                Map.entry("parked_keys_reload_seconds", ParkedTable.RELOAD_AFTER.toSeconds()),
                Map.entry("offset_metadata_bytes", Reports.METADATA_BYTES),
                Map.entry("report_after_seconds", Duration.ofNanos(Partition.REPORT_AFTER).toSeconds()),
                Map.entry("replay_check_milliseconds", ReplayWatch.CHECK.toMillis()),
                Map.entry("replay_grace_seconds", ReplayWatch.GRACE.toSeconds()),
                Map.entry("replay_timeout_seconds", ReplayWatch.TIMEOUT.toSeconds())
        ).forEach((name, value) -> assertThat(value.intValue()).as(name).isEqualTo(cases.read("limits." + name)));
    }

    @Test
    void metricsHaveTheSharedLabels() {
        var registry = new SimpleMeterRegistry();
        try (var context = new GenericApplicationContext()) {
            context.registerBean(MeterRegistry.class, () -> registry);
            context.refresh();
            Metrics metrics = MicrometerMetrics.of(context, "group");
            Delivery delivery = Service.delivery("e1", "Created", "{}");
            metrics.attempted(delivery, "ok", 1);
            metrics.gaveUp(delivery, "behind");
            metrics.show(true, Map.of(delivery.partition, 1L), Map.of("events", 1L));
            var found = new HashMap<String, List<String>>();
            registry.forEachMeter(meter -> found.put(meter.getId().getName().replace('.', '_'),
                    meter.getId().getTags().stream().map(Tag::getKey).toList()));
            cases.<Map<String, List<String>>>read("metrics").forEach((name, labels) ->
                    assertThat(found).containsEntry(name.replaceFirst("_(total|seconds)$", ""), labels));
        }
    }

    private static List<Map<String, Object>> rows(String name) {
        return cases.read(name);
    }

    private static RuntimeException wrapped(Map<String, Object> row) {
        String message = row.getOrDefault("message", "failed").toString();
        if (row.containsKey("code")) {
            var error = new SQLException(message, "HY000", (int) row.get("code"));
            return new UncategorizedSQLException("task", "hush", error);
        }
        var fields = new StringBuilder("SERROR\0M" + message + "\0");
        Map.of("C", "sqlstate", "R", "routine", "n", "constraint", "D", "detail").forEach((letter, name) ->
                fields.append(row.containsKey(name) ? letter + row.get(name) + "\0" : ""));
        return new UncategorizedSQLException("task", "hush", new PSQLException(new ServerErrorMessage(fields + "")));
    }
}
