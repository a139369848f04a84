package io.github.postrider.spring.internal.kafka;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static org.assertj.core.api.Assertions.assertThat;
import static org.mockito.ArgumentMatchers.any;
import static org.mockito.Mockito.mock;
import static org.mockito.Mockito.verify;
import static org.mockito.Mockito.when;

import io.github.postrider.spring.Service;
import io.github.postrider.spring.internal.base.GroupOptions.OnFailure;
import java.io.IOException;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RecordDeserializationException;
import org.apache.kafka.common.errors.RecordDeserializationException.DeserializationExceptionOrigin;
import org.apache.kafka.common.record.TimestampType;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.context.support.GenericApplicationContext;
import org.springframework.core.io.ClassPathResource;
import org.springframework.kafka.core.DefaultKafkaConsumerFactory;

/** What the starter relies on in Kafka's client, beyond its API. */
class ClientTest {
    private static final TopicPartition BROKEN = new TopicPartition("Order-events", 1);

    static Stream<KafkaException> errors() {
        return Stream.of(
                new KafkaException("Received exception when fetching the next record from " + BROKEN + ". If needed"),
                new KafkaException("Encountered corrupt message when fetching offset 7 for topic-partition " + BROKEN),
                new RecordDeserializationException(DeserializationExceptionOrigin.VALUE, BROKEN, 7, 0,
                        TimestampType.CREATE_TIME, null, null, null, "another text", new OutOfMemoryError()));
    }

    @ParameterizedTest
    @MethodSource("errors")
    @SuppressWarnings("unchecked")
    void unreadableRecordStopsItsPartition(KafkaException error) {
        Consumer<byte[], byte[]> client = mock(Consumer.class);
        when(client.poll(any(Duration.class))).thenThrow(error).thenReturn(ConsumerRecords.empty());
        when(client.position(BROKEN, Duration.ZERO)).thenReturn(7L);
        var fetcher = new Fetcher(client, "group.replay", null, 1);
        fetcher.fetch(Duration.ZERO, partition -> null);
        assertThat(fetcher.error()).contains("cannot read the record at offset 7 of Order-events-1");
        verify(client).pause(List.of(BROKEN));
    }

    /** Without these texts, one damaged record would stop all of a member's partitions. */
    @ParameterizedTest
    @CsvSource({"CompletedFetch, the next record from", "FetchCollector, Encountered corrupt message when",
        "FetchCollector, for topic-partition"})
    void errorsStillHaveTheTextsThatNameAPartition(String thrower, String text) throws IOException {
        var file = new ClassPathResource("internals/" + thrower + ".class", Consumer.class);
        assertThat(file.getContentAsString(ISO_8859_1).contains(text + " ")).isTrue();
    }

    @ParameterizedTest
    @CsvSource({", classic, 10000", "classic, classic, 10000", "consumer, consumer,"})
    void protocolIsClassicUnlessTheServiceChoosesOne(String chosen, String protocol, Integer sessionTimeout) {
        var own = new HashMap<String, Object>(Map.of("bootstrap.servers", "127.0.0.1:1"));
        own.computeIfAbsent("group.protocol", name -> chosen);
        try (var context = new GenericApplicationContext()) {
            ConfigurationPropertySources.attach(context.getEnvironment());
            context.getBeanFactory().registerSingleton("consumers", new DefaultKafkaConsumerFactory<>(own));
            context.refresh();
            var settings = KafkaSettings.of(context, Service.properties(OnFailure.DEAD_LETTER)).consumer();
            assertThat(settings.get("group.protocol")).isEqualTo(protocol);
            assertThat(settings.get("session.timeout.ms")).isEqualTo(sessionTimeout);
        }
    }
}
