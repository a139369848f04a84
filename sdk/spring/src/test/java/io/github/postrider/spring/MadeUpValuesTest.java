package io.github.postrider.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.fasterxml.jackson.annotation.JsonAlias;
import com.fasterxml.jackson.annotation.JsonCreator;
import com.fasterxml.jackson.annotation.JsonFormat;
import com.fasterxml.jackson.annotation.JsonIgnore;
import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonProperty;
import com.fasterxml.jackson.annotation.JsonValue;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.Libraries;
import io.github.postrider.spring.internal.base.json.Json;
import io.github.postrider.spring.internal.decode.Reader;
import io.github.postrider.spring.internal.decode.Shapes;
import java.math.BigDecimal;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.OffsetDateTime;
import java.time.Year;
import java.util.Date;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.springframework.context.ConfigurableApplicationContext;

/** Jackson would make up or guess these values. Their neighbours are read. */
class MadeUpValuesTest {
    private static ConfigurableApplicationContext context;

    enum Status { NEW, PAID }

    enum Coded {
        NEW, PAID;

        @JsonValue
        int code() {
            return 1 - ordinal();
        }
    }

    enum Legacy { @JsonAlias("0") NEW }

    enum Parsed {
        NEW;

        @JsonCreator
        static Parsed of(int code) {
            return NEW;
        }
    }

    record Values(Instant at, OffsetDateTime zoned, Optional<Instant> maybe, List<Instant> times, Date date,
            Duration took, LocalDate day, @JsonFormat(pattern = "yyyyMMdd") LocalDate compact,
            @JsonFormat(shape = JsonFormat.Shape.NUMBER) Duration seconds, Year year, Status status, Coded coded,
            Legacy legacy, Parsed parsed, Byte small, Boolean flag, Integer count, BigDecimal total, String text,
            Map<String, Object> extra, @JsonFormat(shape = JsonFormat.Shape.NUMBER_INT) Instant whole,
            @JsonFormat(shape = JsonFormat.Shape.NUMBER) Instant numeric, @JsonFormat(pattern = "MILLIS") Duration unit,
            @JsonFormat(shape = JsonFormat.Shape.NUMBER_INT) Duration lasted,
            @JsonFormat(shape = JsonFormat.Shape.NUMBER,
                    without = JsonFormat.Feature.READ_DATE_TIMESTAMPS_AS_NANOSECONDS) Instant millis) {}

    record Gift(String no, boolean isGift, @JsonIgnore int cache,
            @JsonProperty(access = JsonProperty.Access.WRITE_ONLY) int pin) {}

    @JsonInclude(JsonInclude.Include.NON_NULL)
    record Paid(String no, @JsonAlias("sum") long cents, boolean gift, List<String> tags, int[] parts) {}

    record Sparse(String no, @JsonInclude(JsonInclude.Include.NON_DEFAULT) @JsonProperty("n") int count) {}

    static class Retried {
        public String no;
        private int limit = 3;

        public int getLimit() {
            return limit;
        }
    }

    static class Renamed {
        private final int qty;

        @JsonCreator
        Renamed(@JsonProperty("no") String no, @JsonProperty("quantity") int quantity) {
            qty = quantity;
        }

        public int getQty() {
            return qty;
        }
    }

    record Metadata(String coupon) {}

    record Order(String customer, Metadata metadata) {}

    @BeforeAll
    static void start() {
        context = Service.run(false, List.of(), List.of());
    }

    @AfterAll
    static void stop() {
        context.close();
    }

    @ParameterizedTest
    @CsvSource(delimiter = '|', quoteCharacter = '`', value = {
        "at|1767225600000", "at|'1767225600000'", "at|86400000", "zoned|1767225600000", "maybe|1767225600000",
        "times|[1767225600000]", "date|1767225600", "took|5000000000", "took|1.5", "day|20270108", "compact|20270108",
        "status|0", "status|'1'", "small|200", "flag|2", "flag|''", "count|''", "total|' '", "count|'null'",
        "whole|1767225600123", "numeric|1767225600123", "lasted|5000"})
    void refusesToGuess(String field, String value) {
        assertThatThrownBy(() -> read(context, Values.class, "{'" + field + "':" + value + "}"))
                .isInstanceOf(Failure.class).hasMessageStartingWith("payload." + field + " is a");
    }

    @ParameterizedTest
    @CsvSource(delimiter = '|', quoteCharacter = '`', value = {
        "at|1767225600|2026-01-01T00:00:00Z", "at|1767225600.5|2026-01-01T00:00:00.500Z", "date|1767225600000|2026",
        "day|20826|2027-01-08", "compact|'20270108'|2027-01-08", "seconds|5|PT5S", "year|2027|2027", "coded|0|PAID",
        "legacy|'0'|NEW", "parsed|0|NEW", "small|-128|-128", "flag|1|true", "count|'7'|7", "text|1.10|1.10",
        "numeric|86400|1970-01-02", "unit|1500|PT1.5S", "millis|1767225600123|2026-01-01T00:00:00.123Z",
        "extra|{'id':1876543210987654321}|1876543210987654321"})
    void readsWhatHasOneMeaning(String field, String value, String text) throws Exception {
        assertThat(read(context, Values.class, "{'" + field + "':" + value + "}")).extracting(field).asString()
                .contains(text);
    }

    @Test
    void anAbsentNumberIsZeroOnlyIfItIsOptional() throws Exception {
        for (String value : List.of("{}", "{'no':'1','total':1999}", "{'no':'1','cents':null}")) {
            assertThatThrownBy(() -> read(context, Paid.class, value)).hasMessageContaining("payload.cents is absent");
        }
        assertThatThrownBy(() -> read(context, Paid.class, "{'cents':1,'parts':[null]}")).hasMessageContaining("null");
        assertThatThrownBy(() -> read(context, Retried.class, "{'limit':null}")).hasMessageContaining("payload.limit");
        assertThat(read(context, Paid.class, "{'sum':0}")).isEqualTo(new Paid(null, 0, false, null, null));
        assertThat(read(context, Paid.class, "{'cents':1,'gift':null}")).hasFieldOrPropertyWithValue("gift", false);
        assertThat(read(context, Sparse.class, "{'no':'1'}")).isEqualTo(new Sparse("1", 0));
        assertThat(read(context, Retried.class, "{'no':'1'}")).hasFieldOrPropertyWithValue("limit", 3);
    }

    @Test
    void aConstructorMayNameANumberOtherwiseThanItsField() throws Exception {
        assertThat(read(context, Renamed.class, "{'no':'1','qty':3}")).hasFieldOrPropertyWithValue("qty", 3);
        assertThat(read(context, Renamed.class, "{'no':'1','quantity':3}")).hasFieldOrPropertyWithValue("qty", 3);
        for (String value : List.of("{'no':'1'}", "{'qty':null}", "{'quantity':3,'qty':null}")) {
            assertThatThrownBy(() -> read(context, Renamed.class, value)).hasMessageContaining("absent or null");
        }
    }

    @Test
    void aFlagThatLombokHasRenamedIsNotTakenForAbsent() throws Exception {
        assertThatThrownBy(() -> read(context, Gift.class, "{'no':'1','gift':true}")).hasMessageContaining("spells it");
        assertThat(read(context, Gift.class, "{'no':'1','gift':'tea'}")).isEqualTo(new Gift("1", false, 0, 0));
    }

    @Test
    void aNestedObjectMayHaveNoneOfItsFields() throws Exception {
        assertThat(read(context, Order.class, "{'customer':'ada','metadata':{'channel':'web'}}"))
                .isEqualTo(new Order("ada", new Metadata(null)));
    }

    @Test
    void followsAMapperThatNamesItsFormats() throws Exception {
        String time = Libraries.BOOT_4 ? "spring.jackson.datatype.datetime." : "spring.jackson.deserialization.";
        String enums = Libraries.BOOT_4 ? "spring.jackson.datatype.enum." : "spring.jackson.serialization.";
        try (var other = Service.run(false, List.of(), List.of("spring.jackson.default-property-inclusion=non_default",
                "spring.jackson.deserialization.fail-on-unknown-properties=true",
                enums + "write-enums-using-index=true", time + "read-date-timestamps-as-nanoseconds=false"))) {
            assertThat(read(other, Paid.class, "{'no':'1','coupon':'c'}")).hasFieldOrPropertyWithValue("cents", 0L);
            assertThat(read(other, Values.class, "{'at':86400000,'took':5000,'status':1}"))
                    .extracting("at", "took", "status")
                    .containsExactly(Instant.parse("1970-01-02T00:00:00Z"), Duration.ofSeconds(5), Status.PAID);
        }
    }

    private static Object read(ConfigurableApplicationContext service, Class<?> type, String value) throws Exception {
        return new Reader(new Shapes(service.getBean(Json.class)), null, null, null)
                .read(Service.delivery("e1", "T", value.replace('\'', '"')), type).value();
    }
}
