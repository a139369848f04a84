package io.github.postrider.spring.internal.inbox;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.postrider.spring.EventDecoder;
import io.github.postrider.spring.EventHandler;
import io.github.postrider.spring.EventHandler.Action;
import io.github.postrider.spring.EventHandler.Event;
import io.github.postrider.spring.internal.backlog.Delivery;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.Failure.Kind;
import io.github.postrider.spring.internal.base.GroupSettings;
import io.github.postrider.spring.internal.base.Libraries;
import io.github.postrider.spring.internal.base.Loggers;
import io.github.postrider.spring.internal.base.Names;
import io.github.postrider.spring.internal.base.json.Json;
import io.github.postrider.spring.internal.decode.BeanValidation;
import io.github.postrider.spring.internal.decode.Inspection;
import io.github.postrider.spring.internal.decode.Keyset;
import io.github.postrider.spring.internal.decode.Reader;
import io.github.postrider.spring.internal.decode.Shapes;
import java.io.IOException;
import java.lang.reflect.Type;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import java.util.regex.Pattern;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.slf4j.Logger;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.core.ResolvableType;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.util.Assert;
import org.springframework.util.ClassUtils;

/** Decodes an event and calls one group's handler of its type. */
public final class Handlers {
    /** The payload's type is that inside an Optional, if the handler takes one. */
    record Handler(String type, Type payloadType, Tombstone tombstone, TransactionDefinition transaction,
            Action<Object> action) {
        static Handler of(
                String type, Type declared, boolean nullable, TransactionDefinition asked, Action<Object> action) {
            var resolved = ResolvableType.forType(declared);
            if (resolved.toClass() == Optional.class) {
                Type inner = resolved.getGeneric(0).resolve() == null ? Object.class : resolved.getGeneric(0).getType();
                return new Handler(type, inner, Tombstone.EMPTY, asked, action);
            }
            Tombstone tombstone = nullable || declared == Void.class ? Tombstone.NULL : null;
            return new Handler(type, declared, tombstone, asked, action);
        }

        @SuppressWarnings("unchecked") // The payload is decoded as the bean's own type.
        static Handler of(EventHandler<?> bean) {
            var action = (Action<Object>) bean.action();
            return of(bean.type(), bean.payloadType(), false, TransactionDefinition.withDefaults(), action);
        }
    }

    /** What a handler that has asked for tombstones gets. */
    enum Tombstone { NULL, EMPTY }

    private static final Logger log = Loggers.named("Handlers");
    private static final String OTHERS = "*";
    private static final int MAX_LOGGED_TYPES = 100;
    private static final Pattern NO_PAYLOADS = Pattern.compile("org\\.apache\\.kafka\\.clients\\.consumer\\.|"
            + "org\\.springframework\\.messaging\\.Message\\b|" + Pattern.quote(Event.class.getName()));

    public final GroupSettings settings;
    private final Map<String, Handler> byType = new HashMap<>();
    private final Set<String> logged = ConcurrentHashMap.newKeySet();
    private final Json json;
    private final ConfigurableListableBeanFactory beans;
    private Consumer<Reader.Payload> validation = payload -> {};
    private final Shapes shapes;
    private volatile Reader reader;

    Handlers(GroupSettings settings, Json json, ConfigurableListableBeanFactory beans) {
        this.settings = settings;
        this.json = json;
        this.beans = beans;
        shapes = new Shapes(json);
    }

    /** Follows the last handler that is added. */
    void prepare() {
        if (!byType.isEmpty()) {
            json.require();
            useKeys(null);
            requireReadable();
            if (Libraries.VALIDATION) {
                validation = BeanValidation.of(beans);
            }
        }
    }

    /** With a decoder of its own, the service may never give a type to Jackson. */
    private void requireReadable() {
        EventDecoder decoder = beans.getBeanProvider(EventDecoder.class).getIfAvailable();
        if (decoder == null || ClassUtils.getMethod(AopUtils.getTargetClass(decoder), "decode", ConsumerRecord.class,
                Type.class).isDefault()) {
            for (Handler handler : byType.values()) {
                String fault = Inspection.fault(shapes, handler.payloadType());
                Assert.state(fault == null, "the handler of " + handler.type() + " cannot read its events: " + fault);
            }
        }
    }

    /** Only a consumer reads the key file, so a test or a replica that only writes need not have it. */
    public void useKeys(String file) {
        reader = new Reader(shapes, beans.getBeanProvider(EventDecoder.class).getIfAvailable(),
                file == null || file.isEmpty() ? null : new Keyset(file, json), settings.options().payloadColumns());
    }

    void add(Handler handler) {
        String type = handler.type();
        Assert.state(type != null && !type.isBlank(), "a handler has no event type; name one");
        Assert.state(Libraries.KAFKA, () -> type + " has a handler, but " + Libraries.NO_KAFKA);
        Assert.state(!NO_PAYLOADS.matcher(handler.payloadType().getTypeName()).find(), () -> "the handler of " + type
                + " takes a " + handler.payloadType().getTypeName() + ", but it gets one event at a time, even with "
                + "postrider.batch; take the payload, or an Event of it, which also has the record");
        Assert.state(!settings.options().ignoredTypes().contains(type),
                () -> type + " is both handled and ignored; remove it from " + settings.prefix() + "ignored-types");
        Assert.state(byType.put(type, handler) == null,
                () -> type + " has two handlers; merge them into one, or give each a group of its own");
    }

    public Set<String> types() {
        return byType.keySet();
    }

    /** Returns the seconds that the handler of a type allows its transaction, or -1. */
    int timeout(String type) {
        Handler handler = byType.get(type);
        return handler == null ? TransactionDefinition.TIMEOUT_DEFAULT : handler.transaction().getTimeout();
    }

    public void requireIsolation(Connection connection) throws SQLException {
        for (Handler handler : byType.values()) {
            HandlerTransaction.requireIsolation(handler, connection);
        }
    }

    /** It names each type that only the star covers once, because a misspelled handler would look the same. */
    boolean ignores(String type, Set<String> ignored) {
        if (ignored.contains(type) || !ignored.contains(OTHERS) || byType.containsKey(type)) {
            return ignored.contains(type);
        }
        String name = Names.printable(type.substring(0, Math.min(type.length(), 255)));
        if (logged.size() < MAX_LOGGED_TYPES && logged.add(name)) {
            log.warn("the type {} has no handler, so its events are passed over", name);
        }
        return true;
    }

    public void identify(Delivery delivery) {
        reader.identify(delivery);
    }

    public void handle(Delivery delivery) throws Exception {
        if (delivery.type == null) {
            throw Failure.undecodable("the record has no type; set its event_type header, or declare an EventDecoder");
        }
        Handler handler = byType.get(delivery.type);
        if (handler == null) {
            throw new Failure(Kind.UNKNOWN_TYPE, "no handler for type " + Names.printable(delivery.type)
                    + "; add one, or list it in " + settings.prefix() + "ignored-types");
        }
        handler.action().apply(new Event<>(delivery.id, payload(delivery, handler), delivery.record, delivery.type,
                delivery.originTopic, delivery.originPartition(), delivery.originOffset(), delivery.time(),
                Math.max(delivery.attempts, 1)));
    }

    private Object payload(Delivery delivery, Handler handler) throws Exception {
        Reader.Payload payload = reader.read(delivery, handler.payloadType());
        if (payload.value() != null) {
            validation.accept(payload);
        } else if (handler.tombstone() == null) {
            return withoutFields(handler.payloadType());
        }
        return handler.tombstone() == Tombstone.EMPTY ? Optional.ofNullable(payload.value()) : payload.value();
    }

    private Object withoutFields(Type type) throws IOException {
        if (!shapes.of(type, null).hasNoFields()) {
            throw Failure.undecodable("the event is a tombstone, whose payload is null; to receive those, "
                    + "take an Optional or a @Nullable parameter");
        }
        return json.read("{}".getBytes(UTF_8), type);
    }
}
