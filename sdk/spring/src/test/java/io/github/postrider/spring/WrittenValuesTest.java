package io.github.postrider.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalArgumentException;

import com.fasterxml.jackson.annotation.JsonAnyGetter;
import com.fasterxml.jackson.annotation.JsonIgnore;
import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonProperty;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.annotation.JsonTypeName;
import com.fasterxml.jackson.annotation.JsonValue;
import io.github.postrider.spring.internal.base.Libraries;
import io.github.postrider.spring.internal.base.json.Jackson3;
import io.github.postrider.spring.internal.base.json.Json;
import io.github.postrider.spring.test.TestEvents;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.time.Instant;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Random;
import java.util.concurrent.locks.ReentrantLock;
import java.util.stream.Stream;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.transaction.support.TransactionTemplate;

/** The writer keeps every value of a payload, or refuses it. */
class WrittenValuesTest {
    private static ConfigurableApplicationContext context;

    static final class Money {
        long cents = 1;
    }

    @JsonTypeInfo(use = JsonTypeInfo.Id.NAME)
    static class Typed {
        @JsonIgnore String secret;
        int amount;
    }

    record Holder(Object total) {}

    record Unset(Money total) {}

    static class Marker {
        static int instances;
        transient int cache;
        final Object lock = new Object();
        final ReentrantLock guard = new ReentrantLock();
    }

    @JsonIgnoreProperties("listed")
    static class Secrets {
        @JsonIgnore String annotated = "hush";
        String listed = "hush";
        @JsonProperty(access = JsonProperty.Access.WRITE_ONLY) String password = "hush";
        private final String token = "hush";

        @JsonIgnore
        public String getToken() {
            return token;
        }
    }

    @JsonInclude(JsonInclude.Include.NON_NULL)
    record Patch(String title) {}

    static class Open {
        @JsonAnyGetter Map<String, Integer> members = Map.of("a", 1);
    }

    static class Code {
        @JsonValue String text = "c";
    }

    @JsonTypeInfo(use = JsonTypeInfo.Id.NAME, property = "kind")
    interface Payment {}

    @JsonTypeName("cash")
    record Cash(Payment change) implements Payment {}

    @JsonTypeInfo(use = JsonTypeInfo.Id.NAME, include = JsonTypeInfo.As.EXISTING_PROPERTY, property = "kind")
    record Tagged(String kind) {}

    @JsonTypeInfo(use = JsonTypeInfo.Id.DEDUCTION)
    record Deduced(int n) {}

    record Untagged(@JsonTypeInfo(use = JsonTypeInfo.Id.NONE) Payment payment) {}

    record Tree(BigDecimal decimal, BigInteger big, Instant time, byte[] bytes, String text, Money money,
            List<Tree> list, Map<String, Tree> map) {}

    @BeforeAll
    static void start() {
        context = Service.run(false, List.of(), List.of());
    }

    @AfterAll
    static void stop() {
        context.close();
    }

    @Test
    void namesTheFieldThatWouldBeLost() {
        Map.of(new Money(), "payload, a .*Money, would be written as \\{}, without its field cents.*",
                new Holder(List.of(Optional.of(new Money()))), "payload.total, a .*Money, .*",
                new Unset(new Money()), "payload.total, .*", new Typed(), ".*without its field amount.*")
                .forEach((payload, message) -> assertThatIllegalArgumentException().isThrownBy(() -> write(payload))
                        .withMessageMatching(message));
    }

    @Test
    void refusesTheOtherJacksonsTreeAtAnyDepth() throws Exception {
        boolean is3 = context.getBean(Json.class).require() instanceof Jackson3;
        for (String name : Libraries.JACKSON_2 ? List.of("tools.jackson", "com.fasterxml.jackson")
                : List.of("tools.jackson")) {
            Class<?> factory = Class.forName(name + ".databind.node.JsonNodeFactory");
            var payload = new Holder(factory.getMethod("objectNode").invoke(factory.getField("instance").get(null)));
            if (is3 == name.startsWith("tools")) {
                assertThat(context.getBean(Json.class).text(payload)).isEqualTo("{\"total\":{}}");
            } else {
                assertThatIllegalArgumentException().isThrownBy(() -> write(payload))
                        .withMessageContaining("payload.total").withMessageContaining("another JSON library");
            }
        }
    }

    @Test
    void leavesAloneWhatHasNoDataOrHidesItOnPurpose() {
        var json = context.getBean(Json.class);
        assertThat(Stream.of(new Marker(), new Secrets(), new Patch(null), new Object(), Map.of()).map(json::text))
                .containsOnly("{}");
        assertThat(json.text(List.of(new Unset(null), new Open(), new Code())))
                .isEqualTo("[{\"total\":null},{\"a\":1},\"c\"]");
    }

    @Test
    void aSubtypeKeepsItsIdWhereItsDeclaredTypeIsErased() {
        var json = context.getBean(Json.class);
        var cash = new Cash(null);
        String tagged = "{\"kind\":\"cash\",\"change\":null}";
        assertThat(json.text(cash)).isEqualTo(tagged);
        assertThat(json.text(new Cash(cash))).isEqualTo(tagged.replace("null", tagged));
        assertThat(json.text(new Holder(List.of(Map.of("a", cash))))).isEqualTo("{\"total\":[{\"a\":" + tagged + "}]}");
        assertThat(json.text(List.of(new Untagged(cash), new Tagged("t"), new Deduced(1))))
                .isEqualTo("[{\"payment\":{\"change\":null}},{\"kind\":\"t\"},{\"n\":1}]");
    }

    @Test
    void aGeneratedValueIsRefusedOrComesBackEqual() {
        var random = new Random(1);
        int refused = 0;
        for (int i = 0; i < 200; i++) {
            Tree tree = tree(random, 3);
            if (tree.toString().contains("Money")) {
                assertThatIllegalArgumentException().isThrownBy(() -> write(tree));
                refused++;
            } else {
                assertThat(write(tree)).usingRecursiveComparison().isEqualTo(tree);
            }
        }
        assertThat(refused).isBetween(20, 180);
    }

    private static Tree tree(Random random, int depth) {
        Tree inner = depth == 0 ? null : tree(random, random.nextInt(depth));
        var bytes = new byte[random.nextInt(9)];
        random.nextBytes(bytes);
        return new Tree(new BigDecimal(new BigInteger(90, random), random.nextInt(30)), new BigInteger(99, random),
                Instant.ofEpochSecond(random.nextInt(), random.nextInt(1_000_000_000)), bytes,
                "茶😀\"\0" + (char) random.nextInt(0xd800), random.nextInt(8) == 0 ? new Money() : null,
                random.nextBoolean() ? Collections.singletonList(inner) : List.of(),
                random.nextBoolean() ? Collections.singletonMap("é", inner) : null);
    }

    /** Returns what a handler would get, and rolls back. */
    private static Object write(Object payload) {
        return context.getBean(TransactionTemplate.class).execute(status -> {
            status.setRollbackOnly();
            context.getBean(Outbox.class).write("A", "1", "T", payload);
            return context.getBean(TestEvents.class).written("T", payload.getClass()).get(0);
        });
    }
}
