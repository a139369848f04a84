package io.github.postrider.spring.internal.kafka;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.postrider.spring.Servers;
import io.github.postrider.spring.Service;
import java.lang.reflect.Proxy;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.stream.Stream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.CreateTopicsResult;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.errors.ApiException;
import org.apache.kafka.common.errors.InvalidConfigurationException;
import org.apache.kafka.common.errors.InvalidRequestException;
import org.apache.kafka.common.errors.PolicyViolationException;
import org.apache.kafka.common.errors.TopicAuthorizationException;
import org.apache.kafka.common.internals.KafkaFutureImpl;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** A real broker, behind a client that refuses large topics as a hosted cluster does. */
class TopicsTest {
    private static final class Refusal extends CreateTopicsResult {
        Refusal(String topic, ApiException error) {
            super(Map.of(topic, failed(error)));
        }

        private static KafkaFutureImpl<TopicMetadataAndConfig> failed(ApiException error) {
            var future = new KafkaFutureImpl<TopicMetadataAndConfig>();
            future.completeExceptionally(error);
            return future;
        }
    }

    private final List<String> sizes = new ArrayList<>();

    static Stream<ApiException> refusals() {
        return Stream.of(new InvalidRequestException(""), new PolicyViolationException(""),
                new InvalidConfigurationException(""));
    }

    @ParameterizedTest
    @MethodSource("refusals")
    void refusedSizeIsFollowedByASmallerOne(ApiException refusal) throws Exception {
        create(refusal);
        assertThat(sizes.stream().distinct()).containsExactly("16777216", "2097152");
    }

    @Test
    void missingAclIsNotTakenForARefusedSize() {
        assertThatThrownBy(() -> create(new TopicAuthorizationException("")))
                .hasCauseInstanceOf(TopicAuthorizationException.class);
        assertThat(sizes).containsExactly("16777216");
    }

    private void create(ApiException refusal) throws Exception {
        var properties = Service.properties(Servers.uniqueName(), null);
        try (Admin real = Admin.create(Map.of("bootstrap.servers", Servers.variable("POSTRIDER_TEST_KAFKA")))) {
            var hosted = (Admin) Proxy.newProxyInstance(getClass().getClassLoader(), new Class<?>[] {Admin.class},
                    (proxy, method, arguments) -> {
                        if (method.getName().equals("createTopics")) {
                            var topic = (NewTopic) ((Collection<?>) arguments[0]).iterator().next();
                            sizes.add(topic.configs().get("max.message.bytes"));
                            if (topic.configs().containsValue("16777216")) {
                                return new Refusal(topic.name(), refusal);
                            }
                        }
                        return method.invoke(real, arguments);
                    });
            new Topics(hosted, new CountDownLatch(1)).createMissing(properties);
            real.deleteTopics(List.of(properties.deadTopic(), properties.replayTopic())).all().get();
        }
    }
}
