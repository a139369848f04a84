package io.github.postrider.spring.internal.base.json;

import com.fasterxml.jackson.annotation.JsonAnySetter;
import com.fasterxml.jackson.annotation.JsonAutoDetect;
import com.fasterxml.jackson.annotation.JsonBackReference;
import com.fasterxml.jackson.annotation.JsonIgnore;
import com.fasterxml.jackson.annotation.JsonIgnoreProperties;
import com.fasterxml.jackson.annotation.JsonIgnoreType;
import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonIncludeProperties;
import com.fasterxml.jackson.annotation.JsonProperty;
import com.fasterxml.jackson.annotation.JsonSubTypes;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.annotation.JsonUnwrapped;
import io.github.postrider.spring.internal.base.Nullability;
import java.lang.annotation.Annotation;
import java.lang.reflect.AnnotatedElement;
import java.lang.reflect.Field;
import java.lang.reflect.Member;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.locks.Lock;
import java.util.concurrent.locks.ReadWriteLock;
import java.util.function.Predicate;
import java.util.stream.Stream;
import org.springframework.beans.BeanUtils;
import org.springframework.core.KotlinDetector;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.util.ReflectionUtils;

/** Says which of a class's fields hold data, and which may be absent. Both Jacksons have the same annotations. */
public final class Beans {
    private static final List<String> FOREIGN_TREES = List.of("com.fasterxml.jackson.databind.node.",
            "tools.jackson.databind.node.", "org.json.JSON", "com.google.gson.Json");

    private Beans() {}

    /** Returns why a class would lose data if only these getters and fields were written, or null. */
    static String loss(Class<?> type, Collection<Member> written, boolean isCustomized) {
        if (FOREIGN_TREES.stream().anyMatch(type.getName()::startsWith)) {
            return "is a tree of another JSON library than the service's mapper; convert it to a Map, or pass bytes";
        }
        // A lazy entity's proxy has its data beside such an object.
        boolean isMachinery = isLock(type) || type.getName().startsWith("org.hibernate.proxy.");
        if (isCustomized || isMachinery || find(type, JsonAutoDetect.class) != null
                || find(type, JsonIncludeProperties.class) != null) {
            return null;
        }
        List<Field> fields = dataFields(type);
        Predicate<Class<?>> isWritten = owner -> written.stream().anyMatch(it -> it.getDeclaringClass() == owner
                || owner.getName().matches("(java|kotlin)\\..*")
                || fields.stream().anyMatch(field -> field.getDeclaringClass() == owner && names(it.getName(), field)));
        return fields.stream().filter(field -> !isWritten.test(field.getDeclaringClass())
                        && annotations(field).noneMatch(Beans::isWriteOnly))
                .findFirst().map(field -> "would be written " + (written.isEmpty() ? "as {}, " : "")
                        + "without its field " + field.getName()
                        + "; use a record or add getters, or mark the field @JsonIgnore").orElse(null);
    }

    public static boolean isWriteOnly(Annotation annotation) {
        return annotation instanceof JsonProperty property && property.access() == JsonProperty.Access.WRITE_ONLY;
    }

    static boolean hasTypeId(Class<?> type) {
        var info = find(type, JsonTypeInfo.class);
        return info != null && info.use() != JsonTypeInfo.Id.NONE
                && info.include() != JsonTypeInfo.As.EXTERNAL_PROPERTY;
    }

    /** Subtypes that a module registers, or that name their class, are known only from an event. */
    public static Stream<Class<?>> concreteClasses(Class<?> type) {
        var listed = type.getDeclaredAnnotation(JsonSubTypes.class);
        Stream<Class<?>> subtypes = listed != null ? Stream.of(listed.value()).map(JsonSubTypes.Type::value)
                : type.isSealed() ? Stream.of(type.getPermittedSubclasses()) : Stream.of();
        return Stream.concat(Modifier.isAbstract(type.getModifiers()) ? Stream.of() : Stream.of(type),
                subtypes.filter(it -> it != type && type.isAssignableFrom(it)).flatMap(Beans::concreteClasses));
    }

    public static boolean has(Class<?> type, String field) {
        return !type.getName().startsWith("java.") && ReflectionUtils.findField(type, field) != null;
    }

    /** Reports whether a member's, getter's or setter's name is that of a field, apart from the usual prefixes. */
    public static boolean names(String name, Field field) {
        return stem(name).equalsIgnoreCase(stem(field.getName()));
    }

    private static String stem(String name) {
        return name.replaceFirst("^(get|set|with)(?=[^a-z])", "").replaceFirst("^([iI]s|m)(?=[A-Z])", "")
                .replaceAll("_|-.*", ""); // Kotlin adds a hash to a getter of a value class.
    }

    /** Kotlin's own module enforces what is not nullable. */
    public static boolean requiresAField(Class<?> type) {
        boolean readsMore = Stream.<AnnotatedElement>concat(dataFields(type).stream(), methods(type)).anyMatch(it ->
                it.isAnnotationPresent(JsonAnySetter.class) || it.isAnnotationPresent(JsonUnwrapped.class));
        if (readsMore || KotlinDetector.isKotlinType(type) || omitsAbsent(find(type, JsonInclude.class))) {
            return false;
        }
        return dataFields(type).stream().anyMatch(field -> !isOptional(field) && !hasDefault(type, field));
    }

    private static boolean isOptional(Field field) {
        return field.getType().getName().startsWith(Optional.class.getName())
                || Nullability.isMarked(field.getAnnotatedType())
                || accessors(field).anyMatch(method -> method.getReturnType() == Optional.class)
                || annotations(field).anyMatch(it -> Nullability.marks(it) || omitsAbsent(it));
    }

    private static boolean omitsAbsent(Annotation annotation) {
        return annotation instanceof JsonInclude include && include.value().name().startsWith("NON_");
    }

    public static boolean hasDefault(Class<?> type, Field field) {
        try {
            ReflectionUtils.makeAccessible(field);
            Object value = field.get(BeanUtils.instantiateClass(type.getDeclaredConstructor()));
            return field.getType().isPrimitive() ? !value.toString().matches("0|0\\.0|false|\\x00") : value != null;
        } catch (ReflectiveOperationException | RuntimeException e) {
            return false;
        }
    }

    public static List<Field> dataFields(Class<?> type) {
        var fields = new ArrayList<Field>();
        var ignored = find(type, JsonIgnoreProperties.class);
        ReflectionUtils.doWithFields(type, fields::add, field -> !field.isSynthetic()
                && !field.getName().contains("$") // It is a proxy's, or the delegate of a Kotlin property.
                && (field.getModifiers() & (Modifier.STATIC | Modifier.TRANSIENT)) == 0
                && !isLock(field.getType()) && !(field.getType() == Object.class && field.getName().matches(
                        "(?i).*(lock|mutex|monitor)"))
                && !field.getType().getName().matches(".*\\.(slf4j|logging)\\..*Log(ger)?")
                && find(field.getType(), JsonIgnoreType.class) == null
                && (ignored == null || ignored.allowGetters() || !List.of(ignored.value()).contains(field.getName()))
                && annotations(field).noneMatch(it ->
                        it instanceof JsonIgnore ignore && ignore.value() || it instanceof JsonBackReference));
        return fields;
    }

    private static boolean isLock(Class<?> type) {
        return Lock.class.isAssignableFrom(type) || ReadWriteLock.class.isAssignableFrom(type);
    }

    public static Stream<Annotation> annotations(Field field) {
        return Stream.<AnnotatedElement>concat(Stream.of(field), accessors(field))
                .flatMap(element -> Stream.of(element.getAnnotations()));
    }

    private static Stream<Method> accessors(Field field) {
        return methods(field.getDeclaringClass()).filter(method -> Stream.of("", "get", "is", "set")
                .anyMatch(prefix -> method.getName().equalsIgnoreCase(prefix + field.getName())));
    }

    private static Stream<Method> methods(Class<?> type) {
        return Stream.of(ReflectionUtils.getAllDeclaredMethods(type));
    }

    public static <A extends Annotation> A find(Class<?> type, Class<A> annotation) {
        return AnnotationUtils.findAnnotation(type, annotation);
    }
}
