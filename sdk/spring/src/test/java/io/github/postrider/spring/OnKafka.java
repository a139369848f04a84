package io.github.postrider.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;

import io.github.postrider.spring.Service.Script;
import io.github.postrider.spring.Service.Stack;
import io.github.postrider.spring.internal.base.Database;
import java.io.IOException;
import java.net.ServerSocket;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringSerializer;
import org.awaitility.Awaitility;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.extension.ExtendWith;
import org.springframework.boot.test.system.OutputCaptureExtension;

/** Gives each test a topic with two partitions, and a service that consumes it. */
@ExtendWith(OutputCaptureExtension.class)
public abstract class OnKafka {
    public final String topic = Servers.uniqueName();
    public final List<String> applied = new CopyOnWriteArrayList<>();
    public final CountDownLatch released = new CountDownLatch(1);
    public String brokers;
    public Admin admin;
    public Service service;
    public PostriderConsumer consumer;

    @BeforeEach
    void createTopic() throws Exception {
        brokers = Servers.variable("POSTRIDER_TEST_KAFKA");
        admin = Admin.create(Map.of("bootstrap.servers", brokers, "client.id", "test"));
        admin.createTopics(List.of(new NewTopic(topic, 2, (short) 1))).all().get();
    }

    @AfterEach
    void cleanUp() {
        released.countDown();
        if (service != null) {
            service.close();
        }
        if (admin != null) {
            admin.deleteTopics(List.of(topic, topic + ".dead", topic + ".replay"));
            admin.deleteConsumerGroups(List.of(topic, topic + "-own"));
            admin.close();
        }
    }

    public void start(List<Class<?>> beans, String... properties) {
        start(new Stack(Database.POSTGRES, false, true), beans, properties);
    }

    public void start(Stack stack, List<Class<?>> beans, String... properties) {
        var all = new ArrayList<>(List.of("spring.kafka.bootstrap-servers=" + brokers, "postrider.group=" + topic,
                "postrider.topics=" + topic, "spring.kafka.listener.auto-startup=false"));
        all.addAll(List.of(properties));
        var sources = new ArrayList<>(beans);
        sources.add(Script.class);
        service = Service.start(stack, sources, all.toArray(String[]::new));
        service.bean(Script.class).action = event -> {
            String text = (String) event.payload();
            if (text.equals("hush")) {
                throw new PermanentException(text);
            } else if (text.equals("postponed")) {
                throw new RetryAfterException(Duration.ofHours(1));
            } else if (text.startsWith("stuck")) {
                released.await();
            }
            applied.add(text);
        };
        consumer = service.bean(PostriderConsumer.class);
        assertThat(consumer.isRunning()).isFalse();
        consumer.start();
    }

    /** Publishes in a transaction, as the relay does. */
    public void send(int partition, String... texts) {
        sendWithKey(partition, "key", texts);
    }

    public void sendWithKey(int partition, String key, String... texts) {
        var settings = Map.<String, Object>of("bootstrap.servers", brokers, "transactional.id", Servers.uniqueName());
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            producer.initTransactions();
            producer.beginTransaction();
            for (String text : texts) {
                var record = new ProducerRecord<>(topic, partition, key, '"' + text + '"');
                record.headers().add("event_id", ("id" + text.hashCode()).getBytes(UTF_8))
                        .add("event_type", "Scripted".getBytes(UTF_8));
                // With several batches in flight to a new topic, one can expire unnoticed after two minutes.
                assertThat(producer.send(record)).succeedsWithin(Duration.ofSeconds(60));
            }
            producer.commitTransaction();
        }
    }

    public long committed(int partition) throws Exception {
        var offset = offset(partition);
        return offset == null ? -1 : offset.offset();
    }

    public OffsetAndMetadata offset(int partition) throws Exception {
        return admin.listConsumerGroupOffsets(topic).partitionsToOffsetAndMetadata().get().get(partition(partition));
    }

    /** Does what kafka-consumer-groups.sh does. */
    public void resetOffset(int partition, long offset) throws Exception {
        admin.alterConsumerGroupOffsets(topic, Map.of(partition(partition), new OffsetAndMetadata(offset))).all().get();
    }

    public String error() {
        return String.valueOf(consumer.status().error());
    }

    public TopicPartition partition(int number) {
        return new TopicPartition(topic, number);
    }

    public static String closedPort() throws IOException {
        try (var socket = new ServerSocket(0)) {
            return "127.0.0.1:" + socket.getLocalPort();
        }
    }

    public static void await(Callable<Boolean> condition) {
        Awaitility.await().atMost(Duration.ofSeconds(60)).until(condition);
    }
}
