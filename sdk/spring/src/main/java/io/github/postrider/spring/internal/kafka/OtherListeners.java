package io.github.postrider.spring.internal.kafka;

import io.github.postrider.spring.internal.base.GroupSettings;
import java.util.List;
import org.springframework.context.ApplicationContext;
import org.springframework.kafka.config.KafkaListenerEndpointRegistry;
import org.springframework.kafka.listener.ContainerProperties;
import org.springframework.util.Assert;

/** Kafka divides a topic's partitions among a group's members, whatever each does with the records. */
public final class OtherListeners {
    private OtherListeners() {}

    public static void requireApart(ApplicationContext context, GroupSettings properties) {
        context.getBeanProvider(KafkaListenerEndpointRegistry.class).stream()
                .flatMap(registry -> registry.getListenerContainers().stream())
                .filter(listener -> listener.isAutoStartup() && properties.group().equals(listener.getGroupId()))
                .forEach(listener -> properties.options().topics().forEach(topic ->
                        Assert.state(!reads(listener.getContainerProperties(), topic), "a @KafkaListener reads "
                                + topic + " in the consumer's group, and would take some of its events; "
                                + "remove it, or give it another group")));
    }

    private static boolean reads(ContainerProperties listener, String topic) {
        return listener.getTopicPattern() != null
                ? listener.getTopicPattern().matcher(topic).matches()
                : listener.getTopics() != null && List.of(listener.getTopics()).contains(topic);
    }
}
