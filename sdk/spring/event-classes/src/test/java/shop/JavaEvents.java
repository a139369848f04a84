package shop;

import com.fasterxml.jackson.annotation.JacksonAnnotationsInside;
import com.fasterxml.jackson.annotation.JsonAnyGetter;
import com.fasterxml.jackson.annotation.JsonAnySetter;
import com.fasterxml.jackson.annotation.JsonCreator;
import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.fasterxml.jackson.annotation.JsonProperty;
import com.fasterxml.jackson.annotation.JsonSubTypes;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.annotation.JsonUnwrapped;
import com.fasterxml.jackson.annotation.JsonValue;
import com.fasterxml.jackson.databind.PropertyNamingStrategies;
import com.fasterxml.jackson.databind.annotation.JsonNaming;
import com.fasterxml.jackson.databind.annotation.JsonSerialize;
import com.fasterxml.jackson.databind.ser.std.NullSerializer;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.time.DayOfWeek;
import java.time.Duration;
import java.time.Instant;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import lombok.AllArgsConstructor;
import lombok.Builder;
import lombok.Data;
import lombok.Getter;
import lombok.NoArgsConstructor;
import lombok.Value;
import lombok.experimental.SuperBuilder;
import lombok.extern.jackson.Jacksonized;
import org.slf4j.Logger;
import org.slf4j.LoggerFactory;

/** Event classes as services write them. Their annotations of databind are those of Jackson 2. */
public final class JavaEvents {
    private JavaEvents() {}

    @Getter
    public abstract static class DomainEvent {
        private final UUID id = UUID.randomUUID();
        private final Instant occurredAt = Instant.now();
    }

    @Getter
    @AllArgsConstructor
    public static class Placed extends DomainEvent {
        private final String no;
        private final long cents;
    }

    @AllArgsConstructor
    public static class WithoutGetters extends DomainEvent {
        private final String no;
        private final long cents;
    }

    public static class BaseWithoutGetters {
        protected String tenant = "eu";
    }

    @Getter
    public static class OnHiddenBase extends BaseWithoutGetters {
        private String no = "1";
    }

    public static class ShowsItsBase extends BaseWithoutGetters {
        public String getTenant() {
            return tenant;
        }
    }

    @Getter
    public static class RenamedId {
        @Getter(lombok.AccessLevel.NONE) private final UUID id = UUID.randomUUID();
        private String no = "1";

        public UUID getEventId() {
            return id;
        }
    }

    @Getter
    public static class ReadOnlyId {
        @JsonProperty(access = JsonProperty.Access.READ_ONLY) private final UUID id = UUID.randomUUID();
        private String no = "1";
    }

    @Getter
    @NoArgsConstructor
    public static class GiftWithGetter {
        private boolean isGift;
    }

    @Value
    public static class GiftValue {
        String no;
        boolean isGift;
    }

    @Data
    @NoArgsConstructor
    @AllArgsConstructor
    public static class GiftData {
        private String no;
        private boolean isGift;
    }

    /** It follows the advice of the refusal. */
    @Getter
    @NoArgsConstructor
    public static class NamedGift {
        @JsonProperty("gift") private boolean isGift;

        NamedGift gift() {
            isGift = true;
            return this;
        }
    }

    /** It is written under both names. */
    @Getter
    public static class TwiceNamedGift {
        @JsonProperty("isGift") private boolean isGift;

        TwiceNamedGift gift() {
            isGift = true;
            return this;
        }
    }

    @Value
    @Builder
    public static class Built {
        String no;
        long cents;
    }

    @Value
    @Builder
    @Jacksonized
    public static class BuiltByJackson {
        String no;
        @Builder.Default int count = 1;
        String type = "OrderPlaced";
        int version = 1;
        DayOfWeek day = DayOfWeek.MONDAY;
    }

    @Value
    @Builder
    @Jacksonized
    public static class BuiltWithId {
        String no;
        String id = UUID.randomUUID().toString();
    }

    @Data
    @JsonIgnoreProperties(value = "createdAt", allowGetters = true)
    public static class Audited {
        private Instant createdAt = Instant.now();
    }

    public static class Logging {
        protected final Logger log = LoggerFactory.getLogger(getClass());
    }

    public static class Open extends Logging {
        public String no = "1";
        private final Map<String, Object> extra = new HashMap<>();

        @JsonAnyGetter
        public Map<String, Object> any() {
            return extra;
        }

        @JsonAnySetter
        public Open put(String name, Object value) {
            extra.put(name, value);
            return this;
        }
    }

    public static class Logged extends Logging {
        public String no = "1";
    }

    @Getter
    @SuperBuilder
    @NoArgsConstructor
    public static class BuiltBase {
        @Builder.Default private UUID id = UUID.randomUUID();
    }

    @Getter
    @SuperBuilder
    @NoArgsConstructor
    public static class BuiltChild extends BuiltBase {
        private int count;
    }

    @Data
    @JsonIgnoreProperties("internal_note")
    public static class Derived {
        private long cents = 1999;
        @JsonProperty("internal_note") private String internalNote;
        @Getter(lombok.AccessLevel.NONE) private String cache;

        public String getLabel() {
            return cents + " cents";
        }
    }

    public record Sku(@JsonValue String text) {
        @JsonCreator
        public Sku {}
    }

    public record Money(long cents, String currency) {}

    @Data
    public static class Flat {
        @JsonUnwrapped private Money total = new Money(1999, "EUR");
    }

    @JsonTypeInfo(use = JsonTypeInfo.Id.NAME, property = "kind")
    @JsonSubTypes({@JsonSubTypes.Type(value = Card.class, name = "card"),
        @JsonSubTypes.Type(value = Cash.class, name = "cash")})
    public sealed interface Method permits Card, Cash {}

    public record Card(String last4) implements Method {}

    public record Cash() implements Method {}

    public record Page<T>(List<T> items) {}

    public record Paid(Sku sku, Money total, Page<Method> methods, Optional<Instant> due, Duration took,
            boolean isGift) {}

    public sealed interface Untagged permits Voucher {}

    public record Voucher(String code) implements Untagged {}

    public record PaidUntagged(List<Untagged> methods) {}

    @JsonTypeInfo(use = JsonTypeInfo.Id.NAME, property = "kind")
    @JsonSubTypes(@JsonSubTypes.Type(value = GiftCard.class, name = "gift"))
    public interface WithGifts {}

    public static class GiftCard extends GiftWithGetter implements WithGifts {}

    @JsonNaming(PropertyNamingStrategies.SnakeCaseStrategy.class)
    public record SnakeCase(String orderNo) {}

    @JacksonAnnotationsInside
    @JsonSerialize(using = NullSerializer.class)
    @Retention(RetentionPolicy.RUNTIME)
    public @interface Masked {}

    public record Charged(@JsonSerialize(using = NullSerializer.class) String card) {}

    public record ChargedMasked(@Masked String card) {}

    public record Plain(String customer) {
        public int getLength() {
            return customer.length();
        }
    }
}
