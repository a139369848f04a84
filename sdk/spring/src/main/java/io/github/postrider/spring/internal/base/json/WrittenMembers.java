package io.github.postrider.spring.internal.base.json;

import java.lang.reflect.Member;
import java.util.Iterator;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.BooleanSupplier;
import java.util.function.Function;

/** Learns from the serializers of either Jackson what each class is written as, and whether that would lose data. */
public final class WrittenMembers {
    private final int version;
    private final Map<Class<?>, Map<String, Member>> byClass = new ConcurrentHashMap<>();

    WrittenMembers(int version) {
        this.version = version;
    }

    /** Returns the getter or field of each member, or null unless a serializer has written the class as an object. */
    public Map<String, Member> of(Class<?> type) {
        return byClass.get(type);
    }

    /** Returns why the class would lose data, or null. The properties are null unless it is written as an object. */
    <P> String check(Class<?> type, Iterator<P> properties, Function<P, String> name, Function<P, Member> member,
            boolean hasMixIn, BooleanSupplier hasAnyGetter) {
        String loss = hasMixIn ? null : OtherJackson.annotation(type, version, false);
        if (properties == null) {
            return loss;
        }
        var members = new LinkedHashMap<String, Member>();
        properties.forEachRemaining(it -> members.put(name.apply(it), member.apply(it)));
        members.values().removeIf(Objects::isNull);
        byClass.put(type, members);
        return loss != null ? loss : Beans.loss(type, members.values(), hasMixIn || hasAnyGetter.getAsBoolean());
    }
}
