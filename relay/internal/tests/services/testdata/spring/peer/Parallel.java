package example.shop;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.confluent.parallelconsumer.ParallelConsumerOptions;
import io.confluent.parallelconsumer.ParallelConsumerOptions.ProcessingOrder;
import io.confluent.parallelconsumer.ParallelStreamProcessor;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.springframework.boot.ApplicationArguments;
import org.springframework.boot.ApplicationRunner;
import org.springframework.context.annotation.Profile;
import org.springframework.core.env.Environment;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.stereotype.Component;
import org.springframework.transaction.support.TransactionTemplate;
import tools.jackson.databind.json.JsonMapper;

/** Confluent's Parallel Consumer in key order, with the inbox insert of Loop, as a baseline for speed. */
@Component
@Profile("parallel")
record Parallel(JdbcTemplate jdbc, TransactionTemplate transactions, CustomerTotals totals, JsonMapper json,
        Environment environment) implements ApplicationRunner {
    @Override
    public void run(ApplicationArguments arguments) {
        String group = environment.getRequiredProperty("postrider.group");
        String row = "INTO inbox_events (consumer_group, event_id) VALUES (?, ?)";
        String claim = environment.matchesProfiles("postgresql") ? "INSERT " + row + " ON CONFLICT DO NOTHING"
                : "INSERT IGNORE " + row;
        Map<String, Object> settings = Map.of("group.id", group, "auto.offset.reset", "earliest", "enable.auto.commit",
                false, "bootstrap.servers", environment.getRequiredProperty("spring.kafka.bootstrap-servers"));
        var options = ParallelConsumerOptions.<String, String>builder()
                .consumer(new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer()))
                .ordering(ProcessingOrder.KEY).maxConcurrency(32)
                .ignoreReflectiveAccessExceptionsForAutoCommitDisabledCheck(true).build();
        var processor = ParallelStreamProcessor.createEosStreamProcessor(options);
        processor.subscribe(List.of(environment.getRequiredProperty("postrider.topics")));
        processor.poll(context -> transactions.executeWithoutResult(status -> {
            var record = context.getSingleConsumerRecord();
            if (jdbc.update(claim, group, new String(record.headers().lastHeader("event_id").value(), UTF_8)) == 1) {
                totals.add(json.readValue(record.value(), Order.class));
            }
        }));
    }
}
