package io.github.postrider.spring.internal.decode;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalStateException;
import static org.assertj.core.api.Assertions.catchThrowable;
import static org.assertj.core.api.Assertions.catchThrowableOfType;

import com.fasterxml.jackson.annotation.JsonAlias;
import com.fasterxml.jackson.annotation.JsonCreator;
import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.fasterxml.jackson.annotation.JsonProperty;
import com.fasterxml.jackson.annotation.JsonSubTypes;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.annotation.JsonUnwrapped;
import com.jayway.jsonpath.JsonPath;
import io.github.postrider.spring.EventHandler.Event;
import io.github.postrider.spring.PostriderHandler;
import io.github.postrider.spring.Service;
import io.github.postrider.spring.internal.backlog.Delivery;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.GroupOptions.OnFailure;
import io.github.postrider.spring.internal.base.json.Json;
import io.github.postrider.spring.internal.inbox.Groups;
import io.github.postrider.spring.internal.kafka.DeadLetters;
import jakarta.annotation.Nullable;
import jakarta.validation.constraints.Size;
import java.math.BigDecimal;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Instant;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Random;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Named;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.boot.json.JsonParserFactory;
import org.springframework.context.ConfigurableApplicationContext;

/** Runs the cases that the three consumers share, and those that only Jackson has. */
class PayloadCasesTest {
    private static final String KEYS = "../../payload/protect/testdata/keys.json";
    private static final Map<Object, ConfigurableApplicationContext> BY_COLUMNS = new HashMap<>();
    private static ConfigurableApplicationContext context;

    @JsonIgnoreProperties(ignoreUnknown = true)
    record Order(String sku, @Nullable String note) {}

    record Item(@Size(max = 4, message = "${validatedValue} is too long") String id) {}

    record Patch(Optional<String> lastName, @Nullable Integer age) {}

    record Renamed(@Nullable String lastName, @JsonProperty("last_name") @Nullable String old) {}

    record Address(String street, String zipCode) {}

    record Customer(String name, Address address) {}

    record Envelope(String eventId, Order payload) {}

    record Account(long id, @Nullable String tenant) {}

    record Total(long cents) {}

    record Charge(String no, long amount, boolean gift, Total total) {}

    record Timed(Instant at) {}

    static class Empty {}

    record Aliased(@JsonAlias("last_name") String lastName) {}

    static class Defaults {
        public String currency = "EUR";
        public int count = 1;
    }

    static class Hidden {
        String sku;
    }

    record Delegated(String firstName) {
        @JsonCreator(mode = JsonCreator.Mode.DELEGATING)
        static Delegated of(Map<String, String> members) {
            return new Delegated(members.get("first_name"));
        }
    }

    @JsonTypeInfo(use = JsonTypeInfo.Id.NAME, property = "kind")
    @JsonSubTypes(@JsonSubTypes.Type(value = Card.class, name = "card"))
    interface Payment {}

    record Card(BigDecimal netAmount, Map<String, Object> details) implements Payment {}

    static class Flagged {
        public String sku;
        private boolean isActive;

        public void setActive(boolean active) {
            isActive = active;
        }
    }

    static class Flat {
        @JsonUnwrapped public Inner inner;
    }

    static class Inner {
        public Address address;
    }

    static class Received {
        Object payload;

        @PostriderHandler("order") void on(Order it) { payload = it; }
        @PostriderHandler("orders") void on(List<Order> it) { payload = it; }
        @PostriderHandler("maybe") void on(Event<Optional<Order>> it) { payload = it.payload().orElse(null); }
        @PostriderHandler("nullable") void orNull(@Nullable Order it) { payload = it; }
        @PostriderHandler("item") void on(Item it) { payload = it; }
        @PostriderHandler("patch") void on(Patch it) { payload = it; }
        @PostriderHandler("renamed") void on(Renamed it) { payload = it; }
        @PostriderHandler("customer") void on(Customer it) { payload = it; }
        @PostriderHandler("envelope") void on(Envelope it) { payload = it; }
        @PostriderHandler("empty") void on(Empty it) { payload = it; }
        @PostriderHandler("map") void on(Map<String, Object> it) { payload = it; }
        @PostriderHandler("bytes") void on(byte[] it) { payload = it; }
        @PostriderHandler("aliased") void on(Aliased it) { payload = it; }
        @PostriderHandler("defaults") void on(Defaults it) { payload = it; }
        @PostriderHandler("hidden") void on(Hidden it) { payload = it; }
        @PostriderHandler("delegated") void on(Delegated it) { payload = it; }
        @PostriderHandler("flagged") void on(Flagged it) { payload = it; }
        @PostriderHandler("flat") void on(Flat it) { payload = it; }
        @PostriderHandler("number") void parse(Map<String, Object> it) { Integer.parseInt(it.toString()); }
        @PostriderHandler("method") void on(Payment it) { payload = it; }
        @PostriderHandler("account") void on(Account it) { payload = it; }
        @PostriderHandler("payment") void on(Charge it) { payload = it; }
        @PostriderHandler("timed") void on(Timed it) { payload = it; }
    }

    @BeforeEach
    void useNoSetting() {
        context = BY_COLUMNS.computeIfAbsent(null, PayloadCasesTest::start);
    }

    private static ConfigurableApplicationContext start(Object columns) {
        return new SpringApplicationBuilder(Received.class, Service.Plain.class).logStartupInfo(false)
                .properties(Service.WITHOUT_JPA, "spring.flyway.enabled=false",
                        "spring.data.jpa.repositories.enabled=false")
                .properties(columns == null ? Map.of() : Map.of("postrider.payload-columns", columns))
                .run("--spring.jackson.property-naming-strategy=LOWER_CAMEL_CASE",
                        "--spring.jackson.default-property-inclusion=non_absent");
    }

    @AfterAll
    static void stop() {
        BY_COLUMNS.values().forEach(ConfigurableApplicationContext::close);
    }

    @SuppressWarnings("unchecked")
    static Stream<Named<Map<String, Object>>> cases() throws Exception {
        var file = JsonParserFactory.getJsonParser().parseMap(Files.readString(Path.of("../payload-cases.json")));
        return ((List<Map<String, Object>>) file.get("cases")).stream()
                .map(it -> Named.of((String) it.get("name"), it));
    }

    @ParameterizedTest
    @MethodSource("cases")
    void followsTheSharedCase(Map<String, Object> given) throws Exception {
        context = BY_COLUMNS.computeIfAbsent(given.get("columns"), PayloadCasesTest::start);
        context.getBean(Groups.class).topLevel().useKeys(given.containsKey("keys") ? KEYS : null);
        var headers = (Map<?, ?>) given.getOrDefault("headers", Map.of("event_id", "e1", "event_type", "T"));
        Delivery delivery = identified((String) given.get("value"), headers);
        assertThat(List.of(delivery.id, delivery.type)).containsExactly((String) given.getOrDefault("id", "e1"), "T");
        String into = (String) given.get("into");
        if (given.containsKey("fails")) {
            assertThat(reason(into, delivery)).contains((String) given.get("fails")).doesNotContain("hush");
        } else {
            var json = context.getBean(Json.class);
            assertThat(json.tree(json.write(handle(into, delivery)))).isEqualTo(given.get("gets"));
        }
    }

    @Test
    void leavesAloneWhatTheTypeReadsInItsOwnWay() throws Exception {
        assertThat(handle("aliased", of("{'last_name':'L','x':1}"))).isEqualTo(new Aliased("L"));
        assertThat(handle("delegated", of("{'first_name':'A'}"))).isEqualTo(new Delegated("A"));
        assertThat(handle("defaults", of("{'x':1}"))).hasFieldOrPropertyWithValue("currency", "EUR");
        context.getBean(Groups.class).topLevel().useKeys(null);
        String escapes = "\\n".repeat(500_000);
        assertThat(handle("flat", of("{'card':{'$encrypted':'x'},'note':'" + escapes + "'}"))).isInstanceOf(Flat.class);
        assertThat(handle("patch", of("{'isAge':true}"))).hasFieldOrPropertyWithValue("age", null);
        assertThat(handle("nullable", of(null))).isNull();
        assertThat(handle("bytes", of("\0\0\0\0\7x"))).isEqualTo("\0\0\0\0\7x".getBytes(UTF_8));
        assertThat(handle("method", of("{'schema':null,'payload':{'netAmount':99999999999999.990,'kind':'card'}}")))
                .isEqualTo(new Card(new BigDecimal("99999999999999.990"), null));
    }

    @Test
    void refusesWhatWouldLeaveAFieldEmpty() {
        context.getBean(Groups.class).topLevel().useKeys(null);
        assertThat(reason("hidden", of("{'sku':'TEA'}"))).contains("none of the fields of Hidden");
        assertThat(reason("method", of("{'kind':'card','net_amount':1}"))).contains("payload.netAmount");
        assertThat(reason("method", of("{'kind':'card','details':{'$encrypted':'x'}}"))).contains("is encrypted");
        assertThat(reason("method", of("{'kind':'cash'}"))).contains("cannot be decoded");
        assertThat(reason("flagged", of("{'sku':'s','isActive':true}"))).contains("spells it isActive");
        assertThat(reason("flat", of("{'address':{'$encrypted':'x'}}"))).contains("is encrypted");
        assertThat(reason("orders", of("{'sku':'TEA'}"))).contains("one event at a time");
        assertThat(reason("bytes", of(null))).contains("tombstone");
        assertThat(reason("map", of(null))).contains("tombstone");
    }

    @Test
    void aViolatedConstraintQuotesNoDecryptedValue() throws Exception {
        context.getBean(Groups.class).topLevel().useKeys(KEYS);
        var encrypted = cases().filter(it -> it.getName().equals("a decrypted value of the wrong type")).findFirst();
        String value = ((String) encrypted.orElseThrow().getPayload().get("value")).replace("age", "id");
        assertThat(handle("item", of(value))).isEqualTo(new Item("hush"));
        String longer = (String) cases().filter(it -> it.getName().equals("an encrypted field in a text column"))
                .findFirst().orElseThrow().getPayload().get("value");
        assertThat(reason("item", of(longer.replace("sku", "id")))).isEqualTo("the payload is invalid at id");
    }

    @Test
    void deadLetterHasOnlyTheClassAndPlaceOfAnErrorIfAFieldWasDecrypted() throws Exception {
        context.getBean(Groups.class).topLevel().useKeys(KEYS);
        var encrypted = cases().filter(it -> it.getName().equals("a decrypted value of the wrong type")).findFirst();
        assertThat(letterReason(of((String) encrypted.orElseThrow().getPayload().get("value"))))
                .matches("the handler failed: NumberFormatException at PayloadCasesTest.java:\\d+");
        assertThat(letterReason(of("{'age':'plain'}"))).contains("plain");
    }

    private static String letterReason(Delivery delivery) {
        delivery.failure = Failure.of(catchThrowable(() -> handle("number", delivery)));
        var headers = DeadLetters.of(Service.properties(OnFailure.DEAD_LETTER), delivery).headers();
        return new String(headers.lastHeader("postrider_dead_reason").value(), UTF_8);
    }

    @Test
    void aMangledValueIsHandledOrUndecodable() throws Exception {
        context.getBean(Groups.class).topLevel().useKeys(KEYS);
        var random = new Random(1);
        for (var each : cases().map(Named::getPayload).filter(it -> it.get("value") != null).toList()) {
            for (int i = 0; i < 30; i++) {
                var value = new StringBuilder((String) each.get("value"));
                value.setCharAt(random.nextInt(value.length()), "\0\"\\{}[],: n1é".charAt(random.nextInt(13)));
                var headers = (Map<?, ?>) each.getOrDefault("headers", Map.of("id", "e1"));
                Delivery delivery = identified(value.substring(0, value.length() - random.nextInt(2)), headers);
                delivery.name("e1", "T");
                try {
                    handle((String) each.get("into"), delivery);
                } catch (Failure failure) {
                    assertThat(failure.kind).isEqualTo(Failure.Kind.UNDECODABLE);
                }
            }
        }
    }

    @Test
    void readsAKeyFileAsItWasSavedAndRefusesOthers(@TempDir Path directory) throws Exception {
        var handlers = context.getBean(Groups.class).topLevel();
        String keys = Files.readString(Path.of(KEYS));
        Path file = directory.resolve("my keys.json");
        handlers.useKeys(Files.writeString(file, "\ufeff" + keys.replace("\n", "\r\n")).toString());
        for (String other : List.of(Files.readString(Path.of(KEYS).resolveSibling("hash.json")), "", "[]",
                keys.replace("ENABLED", "DISABLED"), keys.substring(0, 200))) {
            Files.writeString(file, other);
            assertThatIllegalStateException().isThrownBy(() -> handlers.useKeys(file.toString()))
                    .withMessageContaining("postrider.key-file " + file).withNoCause();
        }
        assertThatIllegalStateException().isThrownBy(() -> handlers.useKeys("missing.json"))
                .withMessageContaining("cannot read postrider.key-file");
    }

    @Test
    void saysWhatIsWrongWithAKeyFileAndWhere(@TempDir Path directory) throws Exception {
        var handlers = context.getBean(Groups.class).topLevel();
        String good = Files.readString(Path.of(KEYS));
        var cases = (Map<?, ?>) new Json(context).tree(Files.readAllBytes(Path.of("../key-file-cases.json")));
        for (Object each : (List<?>) cases.get("cases")) {
            var given = (Map<?, ?>) each;
            String text = given.get("replace") instanceof String part
                    ? good.replaceFirst(Pattern.quote(part), (String) given.get("with")) : (String) given.get("text");
            String file = Files.writeString(directory.resolve("keys.json"), text).toString();
            if (given.get("says") instanceof String says) {
                assertThatIllegalStateException().as(says).isThrownBy(() -> handlers.useKeys(file))
                        .withMessageContaining(says).withMessageNotContaining("AQIDBAUG").withNoCause();
            } else {
                handlers.useKeys(file);
            }
        }
    }

    @Test
    void decryptsWithAKeyThatIsNotThePrimaryOneAndNothingThatDiffersByABit(@TempDir Path directory) throws Exception {
        String keys = Files.readString(Path.of(KEYS)).replace("\"primaryKeyId\": 1", "\"primaryKeyId\": 2");
        context.getBean(Groups.class).topLevel().useKeys(Files.writeString(directory.resolve("k"), keys).toString());
        var encrypted = cases().filter(it -> it.getName().equals("a decrypted value of the wrong type")).findFirst();
        String value = ((String) encrypted.orElseThrow().getPayload().get("value")).replace("age", "id");
        assertThat(handle("item", of(value))).isEqualTo(new Item("hush"));

        String field = JsonPath.read(value, "id['$encrypted']");
        for (int bit = 0; bit < Base64.getDecoder().decode(field).length * 8; bit++) {
            byte[] altered = Base64.getDecoder().decode(field);
            altered[bit / 8] ^= (byte) (1 << bit % 8);
            assertThat(reason("item", of(value.replace(field, Base64.getEncoder().encodeToString(altered)))))
                    .contains(bit < 8 ? "malformed" : bit < 40 ? "is missing or disabled" : "was altered");
        }
    }

    private static Delivery of(String value) {
        return identified(value == null ? null : value.replace('\'', '"'), Map.of("event_id", "e1"));
    }

    private static Delivery identified(String value, Map<?, ?> headers) {
        byte[] bytes = value == null ? null : value.getBytes(UTF_8);
        var record = new ConsumerRecord<byte[], byte[]>("events", 0, 0, null, bytes);
        headers.forEach((name, text) -> record.headers().add((String) name, ((String) text).getBytes(UTF_8)));
        var delivery = new Delivery(record, "g.replay");
        context.getBean(Groups.class).topLevel().identify(delivery);
        return delivery;
    }

    private static Object handle(String type, Delivery delivery) throws Exception {
        var received = context.getBean(Received.class);
        received.payload = "nothing";
        delivery.type = type;
        context.getBean(Groups.class).topLevel().handle(delivery);
        return received.payload;
    }

    private static String reason(String type, Delivery delivery) {
        Failure failure = catchThrowableOfType(Failure.class, () -> handle(type, delivery));
        assertThat(failure).isNotNull().hasFieldOrPropertyWithValue("kind", Failure.Kind.UNDECODABLE);
        return failure.reason();
    }
}
