package io.github.postrider.spring;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.tuple;

import io.github.postrider.spring.Service.Script;
import io.github.postrider.spring.internal.base.GroupOptions.OnFailure;
import io.github.postrider.spring.internal.base.GroupSettings;
import io.github.postrider.spring.internal.inbox.Groups;
import io.github.postrider.spring.test.TestEvents;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.Stream;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.beans.factory.support.DefaultListableBeanFactory;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.source.MapConfigurationPropertySource;
import org.springframework.context.event.EventListener;
import org.springframework.context.support.PropertySourcesPlaceholderConfigurer;
import org.springframework.core.env.StandardEnvironment;
import org.springframework.core.env.SystemEnvironmentPropertySource;
import org.springframework.util.StringUtils;

@Tag("wide")
class GroupsTest extends OnKafka {
    static class Audit {
        static final List<String> SEEN = new CopyOnWriteArrayList<>();

        @PostriderHandler(value = "Scripted", group = "spring_audit")
        void on(Object text) {
            if (text.equals("first")) {
                throw new PermanentException("no");
            }
            SEEN.add(text.toString());
        }

        @EventListener
        void on(DeadLetterEvent event) {
            SEEN.add("dead in " + event.group());
        }
    }

    @BeforeEach
    void forget() {
        Audit.SEEN.clear();
    }

    @Test
    void eachGroupHasItsOwnHandlersAndPolicy() {
        send(0, "first", "second", "postponed");
        try {
            start(List.of(Audit.class), "postrider.consumers.spring_audit.topics=" + topic,
                    "postrider.consumers.spring_audit.on-failure=skip", "spring.kafka.client-id=shop");
            await(() -> Audit.SEEN.size() == 3 && consumer.status().waiting().size() == 1);
            assertThat(applied).containsExactly("first", "second");
            assertThat(Audit.SEEN).containsExactly("dead in spring_audit", "second", "postponed");
            assertThat(consumer.status("spring_audit").waiting()).isEmpty();
            assertThat(consumer.status(topic).waiting()).hasSize(1);
            consumer.stop();
            assertThat(service.committed("SELECT consumer_group FROM inbox_events"))
                    .containsExactlyInAnyOrder(topic, topic, "spring_audit", "spring_audit");
        } finally {
            admin.deleteTopics(List.of("spring_audit.dead", "spring_audit.replay"));
            admin.deleteConsumerGroups(List.of("spring_audit"));
        }
    }

    @Test
    void testDeliversToEveryGroupOrToOne() {
        try (var context = Service.run(false, List.of(Script.class, Audit.class),
                List.of("postrider.consumers.spring_audit.topics=events"))) {
            var onH2 = new Service(context, null);
            onH2.bean(Script.class).action = event -> applied.add((String) event.payload());
            Runnable write = () -> onH2.outbox().write("Order", "1", "Scripted", "\"a\"".getBytes(UTF_8));
            onH2.inTransaction(write);
            assertThat(onH2.bean(TestEvents.class).deliver("spring_audit")).isOne();
            assertThat(applied).isEmpty();
            onH2.inTransaction(write);
            assertThat(onH2.bean(TestEvents.class).deliver()).isEqualTo(3);
            assertThat(List.of(applied, Audit.SEEN)).allSatisfy(seen -> assertThat(seen).hasSize(2));
        }
    }

    @Test
    void groupInheritsOnlyWhatCannotLoseAnEvent() {
        GroupSettings further = bind("group=a", "topics=t", "retry-for=1m", "on-failure=skip", "ignored-types=*",
                "start=latest", "continue-on-loss=true", "consumers[b.c].topics=u", "consumers[b.c].unknown-type-for=5")
                .get(1);
        assertThat(further).extracting("group", "options.retryFor", "options.unknownTypeFor", "options.onFailure",
                        "options.ignoredTypes", "options.start", "options.continueOnLoss")
                .containsExactly("b.c", Duration.ofMinutes(1), Duration.ofSeconds(5), OnFailure.DEAD_LETTER, Set.of(),
                        null, false);
    }

    @Test
    void groupKeepsItsOwnValueEvenIfThatIsTheDefault() {
        assertThat(bind("batch=50", "create-topics=true", "consumers.my-shop.topics=t", "consumers.my-shop.batch=1",
                "consumers.my-shop.createTopics=false", "consumers.b.topics=t"))
                .extracting("group", "options.batch", "options.createTopics")
                .containsExactly(tuple(null, 50, true), tuple("my-shop", 1, false), tuple("b", 50, true));
    }

    @Test
    void fileOfAPlaceholderConfigurerHasSettingsToo() {
        var placeholders = new PropertySourcesPlaceholderConfigurer();
        placeholders.setProperties(StringUtils.splitArrayElementsIntoProperties(
                new String[] {"postrider.schema=${where}", "where=shop"}, "="));
        placeholders.postProcessBeanFactory(new DefaultListableBeanFactory());
        assertThat(Settings.of(new StandardEnvironment(), placeholders).properties().schema()).isEqualTo("shop");
    }

    private static List<GroupSettings> bind(String... settings) {
        var source = new MapConfigurationPropertySource();
        Stream.of(settings).map(it -> it.split("=", 2)).forEach(it -> source.put("postrider." + it[0], it[1]));
        return Settings.of(new Binder(source)).groups();
    }

    @Test
    void relaysVariablesInTheSameEnvironmentAreNoGroups() {
        var variables = new SystemEnvironmentPropertySource("systemEnvironment", Map.of(
                "POSTRIDER", "postrider",
                "POSTRIDER_CONSUMERS_GROUPS", "points,audit", "POSTRIDER_CONSUMERS_MAX_DELAY", "5m",
                "POSTRIDER_SCHEMA_REGISTRY_USER", "relay", "POSTRIDER_CONSUMERS_AUDIT_TOPICS", "events"));
        try (var context = new SpringApplicationBuilder(Service.Plain.class)
                .properties(Service.WITHOUT_JPA, "spring.flyway.enabled=false",
                        "spring.data.jpa.repositories.enabled=false")
                .initializers(it -> it.getEnvironment().getPropertySources().addFirst(variables)).run()) {
            assertThat(context.getBean(Groups.class).inUse()).extracting(it -> it.settings.group())
                    .containsExactly("audit");
        }
    }

    @ParameterizedTest
    @CsvSource({
        "consumers.audit.topics=t, names the group spring_audit",
        "consumers.spring_audit.start=latest, set postrider.consumers.spring_audit.topics",
        "consumers.spring_audit.topics=t consumers.idle.topics=t, the group idle has no handler",
        "consumers.spring_audit.topics=t consumers.spring_audit.retry-fro=1s, retry-fro",
        "consumers.spring_audit.topics=t consumers.spring_audit.schema=s, audit.schema] were left unbound",
        "consumers.spring_audit.topics=t consumers.spring_audit.partition-concurrency=2, concurrency of 1; raise that",
        "consumers.spring_audit.topics=t on-failure=hold, apply to one group each",
        "consumers.spring_audit.topics=t group=spring_audit topics=t, in one place"})
    void groupThatCouldNotWorkFailsTheStart(String settings, String advice) throws IOException {
        var all = new ArrayList<>(List.of("spring.datasource.url=jdbc:postgresql://" + closedPort() + "/shop"));
        Stream.of(settings.split(" ")).forEach(setting -> all.add("postrider." + setting));
        assertThatThrownBy(() -> Service.run(false, List.of(Audit.class), all).close()).hasStackTraceContaining(advice);
    }
}
