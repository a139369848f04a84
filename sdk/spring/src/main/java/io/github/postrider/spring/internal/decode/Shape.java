package io.github.postrider.spring.internal.decode;

import com.fasterxml.jackson.annotation.JsonFormat;
import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.fasterxml.jackson.annotation.JsonIncludeProperties;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import io.github.postrider.spring.internal.base.json.Beans;
import java.lang.annotation.Annotation;
import java.lang.reflect.Member;
import java.lang.reflect.Type;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.function.Function;
import java.util.stream.Stream;

/**
 * What the service's mapper reads for a type, one level deep.
 *
 * @param properties by each name under which one is read
 * @param items the type of a list's items or a map's values
 * @param typeProperty the member that names the subtype, if there are subtypes
 * @param fault why the type cannot read what it writes, or null
 */
public record Shape(Kind kind, Class<?> type, Map<String, Property> properties, List<Primitive> primitives, Type items,
        String typeProperty, String fault) {
    /** Jackson itself reads a VALUE. Nothing is known of OTHER, which may have a deserializer of its own. */
    enum Kind { BEAN, LIST, MAP, ANY, SUBTYPES, VALUE, OTHER }

    /** Its type is null if an annotation changes how it is read. The member is a field, a setter or a constructor. */
    record Property(String name, List<String> aliases, Type type, Class<?> raw, Member member, JsonFormat format) {
        static Property of(String name, List<String> aliases, Type type, Class<?> raw, Member member,
                Function<Class<? extends Annotation>, Annotation> annotations) {
            var format = (JsonFormat) annotations.apply(JsonFormat.class);
            boolean isPlain = Stream.of(JsonIgnoreProperties.class, JsonIncludeProperties.class, JsonTypeInfo.class)
                    .allMatch(it -> annotations.apply(it) == null) && (format == null || isChecked(format, raw));
            return new Property(name, aliases, isPlain ? type : null, raw, member, format);
        }

        private static boolean isChecked(JsonFormat format, Class<?> raw) {
            return format.with().length + format.without().length == 0 && (Scalars.isInSeconds(raw)
                    || format.shape() == JsonFormat.Shape.ANY || format.shape() == JsonFormat.Shape.STRING);
        }
    }

    /**
     * A property to which Jackson gives 0 or false for want of a value.
     *
     * @param others the members that together give it its value, if the constructor has names of its own
     */
    record Primitive(Property property, boolean isOptional, boolean hasDefault, List<String> others) {}

    /** The id of a concrete class that is asked about for itself, although it has subtypes. */
    static final String ITSELF = "\0";

    static Shape bean(Bean bean, List<Property> properties, boolean ignoresCase) {
        Map<String, Property> byName = ignoresCase ? new TreeMap<>(String.CASE_INSENSITIVE_ORDER) : new HashMap<>();
        for (Property property : properties) {
            byName.put(property.name(), property);
            property.aliases().forEach(alias -> byName.putIfAbsent(alias, property));
        }
        var primitives = properties.stream().filter(it -> it.raw().isPrimitive())
                .map(it -> bean.primitive(it, properties)).toList();
        return new Shape(Kind.BEAN, bean.type(), byName, primitives, null, null, bean.fault(byName));
    }

    static Shape subtypes(Class<?> type, String typeProperty) {
        return new Shape(Kind.SUBTYPES, type, Map.of(), List.of(), null, typeProperty, null);
    }

    static Shape of(Kind kind, Class<?> type) {
        return new Shape(kind, type, Map.of(), List.of(), null, null, null);
    }

    /** Takes the class of a deserializer that is not a bean's. The items are null unless the type is a container. */
    static Shape readBy(Class<?> reader, Class<?> type, boolean isMap, Type items) {
        if (items != null && reader.getName().matches("(tools\\.jackson|com\\.fasterxml)\\..*")) {
            return new Shape(isMap ? Kind.MAP : Kind.LIST, type, Map.of(), List.of(), items, null, null);
        }
        if (reader.getSimpleName().equals("AbstractDeserializer")) {
            return faulty(type, type.getSimpleName() + " is abstract; give it @JsonTypeInfo and @JsonSubTypes");
        }
        boolean isJacksons = reader.getName().matches("(tools|com\\.fasterxml)\\.jackson\\.(?!.*(Factory|Bean)).*");
        return of(isJacksons ? Kind.VALUE : Kind.OTHER, type);
    }

    static Shape faulty(Class<?> type, String fault) {
        return new Shape(Kind.OTHER, type, Map.of(), List.of(), null, null, fault);
    }

    boolean reads(String member) {
        return kind == Kind.BEAN ? properties.containsKey(member)
                : kind != Kind.LIST && !takesAnyObject() && (member.equals(typeProperty) || Beans.has(type, member));
    }

    public boolean hasNoFields() {
        return kind == Kind.BEAN && properties.isEmpty() && Beans.dataFields(type).isEmpty();
    }

    boolean takesAnyObject() {
        return kind == Kind.MAP || kind == Kind.ANY;
    }

    boolean takesText() {
        return kind == Kind.ANY || type == String.class;
    }
}
