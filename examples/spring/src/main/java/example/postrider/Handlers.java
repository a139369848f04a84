package example.postrider;

import example.postrider.Failure.Kind;
import jakarta.validation.ConstraintViolationException;
import jakarta.validation.Validator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.springframework.util.Assert;
import tools.jackson.core.JacksonException;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.ObjectReader;
import tools.jackson.databind.json.JsonMapper;

/** Decodes an event and calls the handler of its type. */
final class Handlers {
    private final Map<String, EventHandler<?>> byType = new HashMap<>();
    private final ObjectReader json;
    private final Validator validator;

    Handlers(PostriderProperties properties, List<EventHandler<?>> handlers, JsonMapper json, Validator validator) {
        for (var handler : handlers) {
            String type = handler.type();
            Assert.state(properties.group() != null,
                    type + " has a handler but no consumer; set postrider.group and postrider.topics");
            Assert.state(!properties.ignoredTypes().contains(type),
                    type + " is both handled and ignored; remove it from postrider.ignored-types");
            Assert.state(byType.put(type, handler) == null, type + " has two handlers; merge them into one");
        }
        // By default, Jackson would read 19.99 into an integer field as 19.
        this.json = json.reader().without(DeserializationFeature.ACCEPT_FLOAT_AS_INT);
        this.validator = validator;
    }

    void handle(Delivery delivery) throws Exception {
        if (delivery.type() == null) {
            throw new Failure(Kind.UNDECODABLE, "the record has no type; set its event_type header");
        }
        var handler = byType.get(delivery.type());
        if (handler == null) {
            throw new Failure(Kind.UNKNOWN_TYPE,
                    "no handler for type " + delivery.type() + "; add one, or list it in postrider.ignored-types");
        }
        call(handler, delivery);
    }

    private <T> void call(EventHandler<T> handler, Delivery delivery) throws Exception {
        T payload = decode(delivery.record().value(), handler.payloadType());
        handler.action().apply(new EventHandler.Event<>(delivery.id(), payload, delivery.record()));
    }

    private <T> T decode(byte[] value, Class<T> type) {
        T payload;
        try {
            payload = value == null ? null : json.forType(type).readValue(value);
        } catch (JacksonException e) {
            throw new Failure(Kind.UNDECODABLE, "the payload cannot be decoded", e);
        }
        if (payload == null) {
            throw new Failure(Kind.UNDECODABLE, "the payload is null");
        }
        var violations = validator.validate(payload);
        if (!violations.isEmpty()) {
            throw new Failure(Kind.UNDECODABLE, "the payload is invalid", new ConstraintViolationException(violations));
        }
        return payload;
    }
}
