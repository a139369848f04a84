package io.github.postrider.spring;

import io.github.postrider.spring.internal.base.GroupOptions;
import io.github.postrider.spring.internal.base.GroupOptions.OnFailure;
import io.github.postrider.spring.internal.base.GroupSettings;
import io.github.postrider.spring.internal.base.InboxSchema;
import io.github.postrider.spring.internal.schema.Schema.InitializeSchema;
import io.github.postrider.spring.internal.schema.Schema.PayloadType;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.util.Assert;
import org.springframework.util.StringUtils;

/**
 * The starter's settings, apart from the options of postrider.group. A service that only writes events needs none.
 *
 * @param group the consumer group, in Kafka and in the inbox. Under a new name, every event is applied again.
 * @param consumers further consumer groups, by name
 * @param schema the schema of the outbox and inbox tables, if it is not the connection's default
 * @param initializeSchema when to create the outbox and inbox tables at the start; "embedded" means on H2
 * @param payloadType the payload type of an outbox that is created on PostgreSQL; "bytes" takes any format
 * @param jackson the version of Jackson that reads and writes events, if the service has mappers of both 2 and 3
 */
@ConfigurationProperties("postrider")
record PostriderProperties(
        String group,
        @DefaultValue Map<String, GroupOptions> consumers,
        String schema,
        @DefaultValue("embedded") InitializeSchema initializeSchema,
        @DefaultValue("json") PayloadType payloadType,
        Integer jackson) {
    PostriderProperties {
        Assert.isTrue(group == null || !consumers.containsKey(group),
                "postrider.group is also in postrider.consumers; keep its settings in one place");
        Assert.isTrue(jackson == null || jackson == 2 || jackson == 3, "postrider.jackson must be 2 or 3");
        schema = StringUtils.hasText(schema) ? schema.strip() : null;
    }

    /** Returns the top level's settings first, even if they name no group. */
    List<GroupSettings> groups(GroupOptions top) {
        Assert.isTrue((group == null) == top.topics().isEmpty(),
                "set both postrider.group and postrider.topics, or neither");
        boolean isSet = !top.ignoredTypes().isEmpty() || top.onFailure() != OnFailure.DEAD_LETTER
                || top.continueOnLoss() || top.start() != null;
        Assert.isTrue(group != null || consumers.isEmpty() || !isSet,
                "ignored-types, on-failure, continue-on-loss and start apply to one group each; "
                        + "move them from postrider to postrider.consumers.<group>");
        var inbox = new InboxSchema(schema);
        var all = new ArrayList<>(List.of(new GroupSettings(GroupSettings.TOP_LEVEL, group, top, inbox)));
        consumers.forEach((name, own) -> {
            String prefix = "postrider.consumers." + name + ".";
            Assert.isTrue(!own.topics().isEmpty(), "set " + prefix + "topics");
            all.add(new GroupSettings(prefix, name, own, inbox));
        });
        return all;
    }
}
