package shop;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.junit.jupiter.params.provider.Arguments.arguments;

import com.fasterxml.jackson.databind.ObjectMapper;
import io.github.postrider.spring.EventHandler;
import io.github.postrider.spring.Outbox;
import io.github.postrider.spring.test.TestEvents;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.Arguments;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.boot.SpringBootVersion;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.support.GenericApplicationContext;
import org.springframework.transaction.support.TransactionTemplate;
import shop.JavaEvents.Built;
import shop.JavaEvents.BuiltByJackson;
import shop.JavaEvents.Money;

/** Each class comes back equal, or is refused before any event is applied. */
class EventClassesTest {
    private static final boolean BOOT_4 = !SpringBootVersion.getVersion().startsWith("3.");

    private final List<Object> handled = new ArrayList<>();

    @EnableAutoConfiguration
    static class Shop {}

    static class OwnMapper extends Shop {
        @Bean
        ObjectMapper objectMapper() {
            return new ObjectMapper().registerModule(new com.fasterxml.jackson.module.kotlin.KotlinModule.Builder()
                    .build());
        }
    }

    static Stream<Object> ordinary() {
        var paid = new JavaEvents.Paid(new JavaEvents.Sku("TEA"), new Money(0, "EUR"),
                new JavaEvents.Page<>(List.of(new JavaEvents.Card("4242"), new JavaEvents.Cash())),
                Optional.of(Instant.EPOCH), Duration.ofSeconds(5), true);
        return Stream.of(KotlinEventsKt.samples().stream(),
                Stream.of(paid, new JavaEvents.Placed("1", 1999), new JavaEvents.ShowsItsBase(), new JavaEvents.Flat(),
                        new JavaEvents.GiftData("1", true), new JavaEvents.NamedGift().gift(), new JavaEvents.Derived(),
                        new JavaEvents.Open().put("coupon", "c"), new JavaEvents.Logged(),
                        new JavaEvents.TwiceNamedGift().gift(), JavaEvents.BuiltChild.builder().count(7).build()),
                BOOT_4 ? Stream.of() : Stream.of(Built.builder().no("1").cents(7).build(),
                        BuiltByJackson.builder().no("1").count(0).build(), new JavaEvents.SnakeCase("1")))
                .flatMap(it -> it);
    }

    @ParameterizedTest
    @MethodSource("ordinary")
    void comesBackEqual(Object written) {
        try (var service = start(Shop.class, written.getClass())) {
            assertThat(send(service, written)).usingRecursiveComparison().isEqualTo(written);
        }
    }

    static Stream<Arguments> unreadable() {
        return Stream.concat(Stream.of(
                arguments(JavaEvents.GiftWithGetter.class, "GiftWithGetter.isGift is written as gift, but not read"),
                arguments(JavaEvents.GiftValue.class, "GiftValue.isGift is written as gift"),
                arguments(JavaEvents.WithGifts.class, "GiftCard.isGift"),
                arguments(JavaEvents.RenamedId.class, "RenamedId.id is written as eventId"),
                arguments(JavaEvents.ReadOnlyId.class, "ReadOnlyId.id"),
                arguments(JavaEvents.Audited.class, "Audited.createdAt"),
                arguments(JavaEvents.BuiltWithId.class, BOOT_4 ? "JsonDeserialize" : "as @Builder.Default"),
                arguments(JavaEvents.PaidUntagged.class, "Untagged is abstract"),
                arguments(Untagged.class, "Untagged is abstract")), !BOOT_4 ? Stream.of() : Stream.of(
                arguments(Built.class, "Built cannot be constructed"),
                arguments(BuiltByJackson.class, "JsonDeserialize, which Jackson 3 ignores"),
                arguments(JavaEvents.SnakeCase.class, "JsonNaming, which Jackson 3 ignores")));
    }

    @ParameterizedTest
    @MethodSource("unreadable")
    void isRefusedAtTheStart(Class<?> type, String reason) {
        assertThatThrownBy(() -> start(Shop.class, type).close()).hasStackTraceContaining(reason);
    }

    @Test
    void aClassOfAHierarchyThatWouldNotBeWrittenIsRefused() {
        try (var service = start(Shop.class, Object.class)) {
            assertThatThrownBy(() -> send(service, new JavaEvents.WithoutGetters("1", 2)))
                    .hasMessageContaining("without its field no");
            assertThatThrownBy(() -> send(service, new JavaEvents.OnHiddenBase()))
                    .hasMessageContaining("without its field tenant");
        }
    }

    @Test
    void aMaskOfJackson2IsObeyedOrRefused() {
        try (var service = start(Shop.class, Object.class)) {
            for (Object event : List.of(new JavaEvents.Charged("4111"), new JavaEvents.ChargedMasked("4111"))) {
                if (BOOT_4) {
                    assertThatThrownBy(() -> send(service, List.of(event))).hasMessageContaining("JsonSerialize");
                } else {
                    assertThat(send(service, event)).asString().isEqualTo("{card=null}");
                }
            }
            assertThat(send(service, BuiltByJackson.builder().no("1").build())).asString().contains("no=1");
            assertThat(send(service, new kotlin.ranges.IntRange(1, 2))).asString().contains("1", "2");
        }
    }

    @Test
    void onlyANumberWithADefaultMayBeAbsent() {
        try (var service = start(Shop.class, KotlinDefaults.class)) {
            assertThat(send(service, json("{'no':'1'}"))).hasFieldOrPropertyWithValue("count", 1);
        }
        try (var service = start(Shop.class, KotlinPlaced.class)) {
            assertThatThrownBy(() -> send(service, json("{'no':'1'}"))).hasStackTraceContaining("cents is absent");
        }
        if (!BOOT_4) {
            try (var service = start(Shop.class, BuiltByJackson.class)) {
                assertThat(send(service, json("{'no':'1'}"))).hasFieldOrPropertyWithValue("count", 1);
            }
        }
    }

    @Test
    void aPlainMapperOfJackson2IsUsedIfItIsChosen() {
        if (BOOT_4) {
            assertThatThrownBy(() -> start(OwnMapper.class, Object.class)).hasStackTraceContaining("postrider.jackson");
            start(OwnMapper.class, Object.class, "spring.http.converters.preferred-json-mapper=jackson").close();
        }
        try (var service = start(OwnMapper.class, JavaEvents.Plain.class, "postrider.jackson=2")) {
            var event = new JavaEvents.Plain("ada");
            assertThat(send(service, event)).isEqualTo(event);
            assertThat(send(service, json("{'customer':'ada','coupon':'c'}"))).isEqualTo(event);
        }
        try (var service = start(OwnMapper.class, Object.class, "postrider.jackson=2")) {
            assertThat(send(service, List.of(new KotlinGift(true), new JavaEvents.SnakeCase("1")))).asString()
                    .isEqualTo("[{isGift=true}, {order_no=1}]");
        }
    }

    private static byte[] json(String text) {
        return text.replace('\'', '"').getBytes(UTF_8);
    }

    private <T> ConfigurableApplicationContext start(Class<?> application, Class<T> type, String... properties) {
        var handler = new EventHandler<>("T", type, event -> handled.add(event.payload()));
        return new SpringApplicationBuilder(application).logStartupInfo(false)
                .properties("postrider.group=g", "postrider.topics=A-events")
                .properties("spring.kafka.listener.auto-startup=false")
                .properties(properties)
                .initializers((GenericApplicationContext it) -> it.registerBean(EventHandler.class, () -> handler))
                .run();
    }

    private Object send(ConfigurableApplicationContext service, Object payload) {
        service.getBean(TransactionTemplate.class)
                .executeWithoutResult(status -> service.getBean(Outbox.class).write("A", "1", "T", payload));
        assertThat(service.getBean(TestEvents.class).deliver()).isOne();
        return handled.get(handled.size() - 1);
    }
}
