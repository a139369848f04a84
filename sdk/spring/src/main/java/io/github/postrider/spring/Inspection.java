package io.github.postrider.spring;

import io.github.postrider.spring.Layout.Kind;
import io.github.postrider.spring.Layout.Property;
import java.lang.reflect.Type;
import java.util.ArrayList;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.regex.Pattern;

/**
 * Walks a parsed payload beside its handler's type, and fails where Jackson would silently leave fields empty.
 *
 * @param framed whether the record has a schema id, so that a string can be an encrypted field too
 */
record Inspection(Json json, boolean framed) {
    // A leading separator, as in _id, makes another name.
    private static final Pattern INNER_SEPARATORS = Pattern.compile("(?<=.)[_. -](?=.)");

    void visit(Type type, Object value, String path) {
        Layout layout = json.layout(type, null);
        if (layout.kind() != Kind.ANY) {
            requirePlain(value, path);
        }
        if (layout.kind() == Kind.LIST && value instanceof List<?> items) {
            items.stream().filter(this::matters).forEach(item -> visit(layout.items(), item, path));
        } else if (layout.kind() == Kind.MAP && value instanceof Map<?, ?> map) {
            map.values().stream().filter(this::matters).forEach(item -> visit(layout.items(), item, path));
        } else if (value instanceof Map<?, ?> object) {
            String named = layout.typeProperty();
            Layout bean = named != null && object.get(named) instanceof String id ? json.layout(type, id) : layout;
            if (bean.kind() == Kind.BEAN) {
                visitBean(bean, object, named, path);
            }
        }
    }

    private boolean matters(Object value) {
        return value instanceof Map || value instanceof List || (framed && value instanceof String);
    }

    private void visitBean(Layout bean, Map<?, ?> object, String typeProperty, String path) {
        var unread = new ArrayList<String>();
        int filled = 0;
        for (var member : object.entrySet()) {
            Property property = bean.properties().get((String) member.getKey());
            if (property == null) {
                unread.add((String) member.getKey());
                continue;
            }
            filled++;
            if (matters(member.getValue())) {
                String inner = path + "." + property.name();
                requirePlain(member.getValue(), inner);
                if (property.type() != null) {
                    visit(property.type(), member.getValue(), inner);
                }
            }
        }
        unread.remove(typeProperty);
        if (!unread.isEmpty()) {
            requireSameSpelling(bean, object, unread, path);
            if (filled == 0 && Beans.requiresAField(bean.type())) {
                throw Failure.undecodable(path + " has none of the fields of " + bean.type().getSimpleName()
                        + "; correct their names, or mark them @Nullable if all may be absent");
            }
        }
    }

    private static void requireSameSpelling(Layout bean, Map<?, ?> object, List<String> unread, String path) {
        var absent = new ArrayList<>(bean.properties().values());
        object.keySet().stream().map(bean.properties()::get).forEach(read -> absent.removeIf(it -> it == read));
        for (int i = 0; i < unread.size() && !absent.isEmpty(); i++) {
            String member = unread.get(i);
            String spelling = object.get(member) == null ? null : spelling(member);
            for (Property property : absent) {
                // Jackson names the property of a field isActive after its getter, and so without "is".
                String own = spelling(property.name());
                if (own.equals(spelling) || (("is" + own).equals(spelling) && Beans.has(bean.type(), member))) {
                    throw Failure.undecodable(path + "." + property.name() + " would stay empty, because the payload "
                            + "spells it " + Delivery.printable(member.substring(0, Math.min(member.length(), 64)))
                            + "; add @JsonAlias, or override spring.jackson.property-naming-strategy with @JsonNaming");
                }
            }
        }
    }

    private static String spelling(String name) {
        return INNER_SEPARATORS.matcher(name).replaceAll("").toLowerCase(Locale.ROOT);
    }

    private void requirePlain(Object value, String path) {
        if (value instanceof Map<?, ?> object && object.containsKey(Keys.MARKER)
                || framed && value instanceof String text && Keys.STRING_FIELD.matcher(text).matches()) {
            throw Failure.undecodable(path + " is encrypted; set postrider.key-file to the relay's key file");
        }
    }
}
