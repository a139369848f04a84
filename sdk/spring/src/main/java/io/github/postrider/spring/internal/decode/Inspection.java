package io.github.postrider.spring.internal.decode;

import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.Names;
import io.github.postrider.spring.internal.base.json.Beans;
import io.github.postrider.spring.internal.decode.Shape.Kind;
import io.github.postrider.spring.internal.decode.Shape.Primitive;
import io.github.postrider.spring.internal.decode.Shape.Property;
import java.lang.reflect.Type;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collection;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** Walks a parsed payload beside its handler's type, and fails where Jackson would leave out or make up a value. */
public final class Inspection {
    // A leading separator, as in _id, makes another name.
    private static final Pattern INNER_SEPARATORS = Pattern.compile("(?<=.)[_. -](?=.)");
    private static final int MAX_TYPES = 10_000; // A generic class can nest without end.

    private final Shapes shapes;
    private final boolean framed;
    private boolean allowsAbsent;

    /** If the record is framed, it has a schema id, so that a string can be an encrypted field too. */
    Inspection(Shapes shapes, boolean framed) {
        this.shapes = shapes;
        this.framed = framed;
    }

    /** Returns why a type or one of its parts cannot read what it writes, or null. */
    public static String fault(Shapes shapes, Type type) {
        var seen = new HashSet<Type>(List.of(type));
        for (var left = new ArrayDeque<Shape>(List.of(shapes.of(type, null))); !left.isEmpty(); ) {
            Shape shape = left.remove();
            if (shape.fault() != null) {
                return shape.fault();
            }
            Stream.concat(Stream.of(shape.items()), shape.properties().values().stream().map(Property::type))
                    .filter(it -> it != null && seen.size() < MAX_TYPES && seen.add(it))
                    .forEach(it -> left.add(shapes.of(it, null)));
            if (shape.kind() == Kind.SUBTYPES) {
                Beans.concreteClasses(shape.type()).forEach(it -> left.add(shapes.of(it, Shape.ITSELF)));
            }
        }
        return null;
    }

    /** Reports whether a primitive has rightly had no value. Elsewhere the mapper's own check stays on. */
    boolean allowsAbsent() {
        return allowsAbsent;
    }

    void visit(Type type, Object value, String path, boolean isTop) {
        Shape shape = shapes.of(type, null);
        if (shape.kind() != Kind.ANY) {
            requirePlain(value, path);
        }
        if (shape.kind() == Kind.LIST && value instanceof List<?> items) {
            visitItems(shape.items(), items, path, isTop);
        } else if (shape.kind() == Kind.MAP && value instanceof Map<?, ?> map) {
            visitItems(shape.items(), map.values(), path, isTop);
        } else if (value instanceof Map<?, ?> object) {
            String named = shape.typeProperty();
            Shape bean = named != null && object.get(named) instanceof String id ? shapes.of(type, id) : shape;
            if (bean.fault() != null) {
                throw Failure.undecodable(bean.fault());
            } else if (bean.kind() == Kind.BEAN) {
                visitBean(bean, object, named, path, isTop);
            }
        } else if (shape.kind() == Kind.VALUE && Scalars.isDoubtful(shape.type(), value)) {
            Scalars.check(shapes.json, shape.type(), value, path);
        }
    }

    private void visitItems(Type type, Collection<?> items, String path, boolean isTop) {
        Class<?> raw = shapes.of(type, null).type();
        for (Object item : items) {
            if (item == null && raw.isPrimitive() && raw != boolean.class) {
                throw Failure.undecodable(path + " has a null, which would become 0; take a List");
            } else if (matters(item) || Scalars.isDoubtful(raw, item)) {
                visit(type, item, path, isTop);
            }
        }
    }

    private boolean matters(Object value) {
        return value instanceof Map || value instanceof List || (framed && value instanceof String);
    }

    private void visitBean(Shape bean, Map<?, ?> object, String typeProperty, String path, boolean isTop) {
        var unread = new ArrayList<String>();
        var empty = new ArrayList<>(bean.primitives());
        for (var member : object.entrySet()) {
            Property property = bean.properties().get((String) member.getKey());
            Object value = member.getValue();
            if (property == null) {
                unread.add((String) member.getKey());
                continue;
            } else if (property.raw().isPrimitive()) {
                empty.removeIf(it -> it.property() == property && (value != null || allows(it, false, path)));
            }
            if (matters(value) || Scalars.isDoubtful(property.raw(), value)) {
                String inner = path + "." + property.name();
                requirePlain(value, inner);
                if (property.type() != null && !Scalars.isDeclared(property.format(), property.raw(), value)) {
                    visit(property.type(), value, inner, false);
                }
            }
        }
        boolean readsNone = unread.size() == object.size();
        unread.remove(typeProperty);
        if (!unread.isEmpty()) {
            requireSameSpelling(bean, object, unread, path);
            if (readsNone && (isTop || bean.properties().isEmpty()) && Beans.requiresAField(bean.type())) {
                throw Failure.undecodable(path + " has none of the fields of " + bean.type().getSimpleName()
                        + "; correct their names, or mark them @Nullable if all may be absent");
            }
        }
        for (Primitive it : empty) {
            if (!it.others().isEmpty() && it.others().stream().allMatch(name -> object.get(name) != null)) {
                allowsAbsent = true;
            } else {
                allows(it, true, path);
            }
        }
    }

    /** A null replaces an initial value with 0. */
    private boolean allows(Primitive primitive, boolean isAbsent, String path) {
        if (!primitive.isOptional() && !(isAbsent && primitive.hasDefault())) {
            throw Failure.undecodable(path + "." + primitive.property().name() + " is absent or null, and would "
                    + "become 0; correct its name, or give it a type such as Long if it is optional");
        }
        allowsAbsent = true;
        return true;
    }

    private static void requireSameSpelling(Shape bean, Map<?, ?> object, List<String> unread, String path) {
        var absent = new ArrayList<>(bean.properties().values());
        object.keySet().stream().map(bean.properties()::get).forEach(read -> absent.removeIf(it -> it == read));
        for (int i = 0; i < unread.size() && !absent.isEmpty(); i++) {
            String member = unread.get(i);
            String spelling = object.get(member) == null ? null : spelling(member);
            for (Property property : absent) {
                // Jackson names the property of a field isActive after its getter, and so without "is".
                String own = spelling(property.name());
                if (own.equals(spelling) || (("is" + own).equals(spelling) && Beans.has(bean.type(), member))
                        || (own.equals("is" + spelling) && object.get(member) instanceof Boolean)) {
                    throw Failure.undecodable(path + "." + property.name() + " would stay empty, because the payload "
                            + "spells it " + Names.printable(member.substring(0, Math.min(member.length(), 64)))
                            + "; add @JsonAlias, or override spring.jackson.property-naming-strategy with @JsonNaming");
                }
            }
        }
    }

    private static String spelling(String name) {
        return INNER_SEPARATORS.matcher(name).replaceAll("").toLowerCase(Locale.ROOT);
    }

    private void requirePlain(Object value, String path) {
        if (value instanceof Map<?, ?> object && object.containsKey(Keyset.MARKER)
                || framed && value instanceof String text && Keyset.STRING_FIELD.matcher(text).matches()) {
            throw Failure.undecodable(path + " is encrypted; set postrider.key-file to the relay's key file");
        }
    }
}
