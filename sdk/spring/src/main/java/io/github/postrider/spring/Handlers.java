package io.github.postrider.spring;

import io.github.postrider.spring.EventHandler.Action;
import io.github.postrider.spring.EventHandler.Event;
import io.github.postrider.spring.Failure.Kind;
import java.io.IOException;
import java.lang.reflect.Type;
import java.util.HashMap;
import java.util.Map;
import java.util.Set;
import java.util.function.Consumer;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.util.Assert;

/** Decodes an event and calls the handler of its type. */
final class Handlers implements SmartInitializingSingleton {
    record Handler(String type, Type payloadType, Action<Object> action) {}

    private final Map<String, Handler> byType = new HashMap<>();
    private final PostriderProperties properties;
    private final Json json;
    private final ConfigurableListableBeanFactory beans;
    private Consumer<Object> validation = payload -> {};

    Handlers(PostriderProperties properties, Json json, ConfigurableListableBeanFactory beans) {
        this.properties = properties;
        this.json = json;
        this.beans = beans;
    }

    /** Only now do all beans exist, with their proxies. */
    @Override
    public void afterSingletonsInstantiated() {
        beans.getBeanProvider(EventHandler.class).forEach(bean -> add(handlerOf(bean)));
        AnnotatedHandlers.find(beans).forEach(this::add);
        if (!byType.isEmpty()) {
            json.require();
            if (Libraries.VALIDATION) {
                validation = BeanValidation.of(beans);
            }
        }
    }

    @SuppressWarnings("unchecked") // The payload is decoded as the bean's own type.
    private static Handler handlerOf(EventHandler<?> bean) {
        return new Handler(bean.type(), bean.payloadType(), (Action<Object>) bean.action());
    }

    private void add(Handler handler) {
        String type = handler.type();
        Assert.state(type != null && !type.isBlank(), "a handler has no event type; name one");
        Assert.state(Libraries.KAFKA, () -> type + " has a handler, but " + PostriderConsumer.NO_KAFKA);
        Assert.state(!properties.ignoredTypes().contains(type),
                () -> type + " is both handled and ignored; remove it from postrider.ignored-types");
        Assert.state(byType.put(type, handler) == null, () -> type + " has two handlers; merge them into one");
    }

    Set<String> types() {
        return byType.keySet();
    }

    void handle(Delivery delivery) throws Exception {
        if (delivery.type == null) {
            throw new Failure(Kind.UNDECODABLE, "the record has no type; set its event_type header");
        }
        Handler handler = byType.get(delivery.type);
        if (handler == null) {
            throw new Failure(Kind.UNKNOWN_TYPE, "no handler for type " + Delivery.printable(delivery.type)
                    + "; add one, or list it in postrider.ignored-types");
        }
        Object payload = decode(delivery.record.value(), handler.payloadType());
        handler.action().apply(new Event<>(delivery.id, payload, delivery.record));
    }

    private Object decode(byte[] value, Type type) {
        Object payload;
        try {
            payload = value == null ? null : json.read(value, type);
        } catch (IOException e) {
            throw new Failure(Kind.UNDECODABLE, "the payload cannot be decoded", e);
        }
        if (payload == null) {
            throw new Failure(Kind.UNDECODABLE, "the payload is null");
        }
        validation.accept(payload);
        return payload;
    }
}
