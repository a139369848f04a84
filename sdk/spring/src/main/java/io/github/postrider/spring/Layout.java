package io.github.postrider.spring;

import java.lang.reflect.Type;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;

/**
 * What the service's mapper reads for a type, one level deep.
 *
 * @param properties by each name under which one is read
 * @param items the type of a list's items or a map's values
 * @param typeProperty the member that names the subtype, if there are subtypes
 */
record Layout(Kind kind, Class<?> type, Map<String, Property> properties, Type items, String typeProperty) {
    /** Nothing is known of OTHER, which may have a deserializer of its own. */
    enum Kind { BEAN, LIST, MAP, ANY, SUBTYPES, OTHER }

    /** Its type is null if an annotation changes how it is read. */
    record Property(String name, List<String> aliases, Type type) {}

    static Layout bean(Class<?> type, List<Property> properties, boolean ignoresCase) {
        Map<String, Property> byName = ignoresCase ? new TreeMap<>(String.CASE_INSENSITIVE_ORDER) : new HashMap<>();
        for (Property property : properties) {
            byName.put(property.name(), property);
            property.aliases().forEach(alias -> byName.putIfAbsent(alias, property));
        }
        return new Layout(Kind.BEAN, type, byName, null, null);
    }

    static Layout container(Class<?> type, boolean isMap, Type items) {
        return new Layout(isMap ? Kind.MAP : Kind.LIST, type, Map.of(), items, null);
    }

    static Layout subtypes(Class<?> type, String typeProperty) {
        return new Layout(Kind.SUBTYPES, type, Map.of(), null, typeProperty);
    }

    static Layout of(Kind kind, Class<?> type) {
        return new Layout(kind, type, Map.of(), null, null);
    }

    boolean reads(String member) {
        return kind == Kind.BEAN ? properties.containsKey(member)
                : kind != Kind.LIST && !takesAnyObject() && (member.equals(typeProperty) || Beans.has(type, member));
    }

    boolean takesAnyObject() {
        return kind == Kind.MAP || kind == Kind.ANY;
    }

    boolean takesText() {
        return kind == Kind.ANY || type == String.class;
    }
}
