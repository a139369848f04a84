package io.github.postrider.spring.internal.decode;

import com.fasterxml.jackson.annotation.JsonAnyGetter;
import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.annotation.JsonUnwrapped;
import io.github.postrider.spring.internal.base.ClassFiles;
import io.github.postrider.spring.internal.base.Nullability;
import io.github.postrider.spring.internal.base.json.Beans;
import io.github.postrider.spring.internal.decode.Shape.Primitive;
import io.github.postrider.spring.internal.decode.Shape.Property;
import java.io.IOException;
import java.lang.annotation.Annotation;
import java.lang.reflect.AnnotatedElement;
import java.lang.reflect.Executable;
import java.lang.reflect.Field;
import java.lang.reflect.Member;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Predicate;
import java.util.stream.Stream;
import org.objectweb.asm.ClassVisitor;
import org.objectweb.asm.FieldVisitor;
import org.objectweb.asm.Opcodes;
import org.springframework.beans.BeanUtils;
import org.springframework.core.KotlinDetector;
import org.springframework.core.MethodParameter;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/**
 * Compares what the mapper reads of a class with what it writes.
 *
 * @param made the class that takes the values, which is the type or its builder
 * @param written the getter or field of each member, or null if the type is not written as an object
 * @param included which values the mapper writes
 */
record Bean(Class<?> type, Class<?> made, boolean canConstruct, Map<String, Member> written,
        JsonInclude.Include included) {
    String fault(Map<String, Property> read) {
        if (written == null || type.getName().startsWith("java.")) {
            return null;
        }
        if (!canConstruct && !ClassUtils.isInnerClass(type)) {
            return type.getSimpleName() + " cannot be constructed; make its constructor public, mark one @JsonCreator, "
                    + "or add @Jacksonized or the Kotlin module for your version of Jackson";
        }
        var id = Beans.find(type, JsonTypeInfo.class);
        for (Field field : Beans.dataFields(type)) {
            var names = read.keySet().stream().filter(name -> belongsTo(read.get(name), field)).toList();
            boolean isRead = !names.isEmpty();
            if (names.stream().anyMatch(written::containsKey)
                    || Beans.annotations(field).anyMatch(JsonUnwrapped.class::isInstance)) {
                continue;
            }
            for (var member : written.entrySet()) {
                if (read.containsKey(member.getKey()) || id != null && id.property().equals(member.getKey())
                        || ((AnnotatedElement) member.getValue()).isAnnotationPresent(JsonAnyGetter.class)) {
                    continue;
                }
                // A getter with another name may be derived. If nothing can fill a final field of its type, it is not.
                if ((Beans.names(member.getValue().getName(), field) || !isRead && isFinal(field)
                        && member.getValue() instanceof Method getter && getter.getReturnType() == field.getType())
                        && !isConstant(field)) {
                    return "%s.%s is written as %s, but not read; %s".formatted(type.getSimpleName(), field.getName(),
                            member.getKey(), remedy(member.getKey()));
                }
            }
        }
        return null;
    }

    private String remedy(String member) {
        return (made != type ? "give the builder that name, as @Builder.Default and @SuperBuilder do"
                : "mark the field @JsonProperty(\"" + member + "\"), without READ_ONLY or allowGetters")
                + ", or mark it @JsonIgnore if it is no part of the event";
    }

    private static boolean isFinal(Field field) {
        return Modifier.isFinal(field.getModifiers());
    }

    /** Only the class file tells a literal, such as a version, from a generated id. */
    private static boolean isConstant(Field field) {
        var found = new AtomicBoolean(field.getType().isEnum());
        try {
            return isFinal(field) && ClassFiles.visit(field.getDeclaringClass(), new ClassVisitor(Opcodes.ASM9) {
                @Override
                public FieldVisitor visitField(int access, String name, String kind, String generic, Object literal) {
                    found.compareAndSet(false, literal != null && name.equals(field.getName()));
                    return null;
                }
            }) && found.get();
        } catch (IOException e) {
            return false;
        }
    }

    private boolean belongsTo(Property property, Field field) {
        Member getter = written == null ? null : written.get(property.name());
        return Beans.names(property.name(), field) || Stream.of(property.member(), getter)
                .anyMatch(it -> it != null && Beans.names(it.getName(), field));
    }

    /** NON_NULL does not make a primitive optional, because it never leaves one out. */
    Primitive primitive(Property property, List<Property> all) {
        Field field = fieldOf(property);
        boolean isIgnored = field == null && Beans.has(type, property.name());
        boolean isOptional = property.raw() == boolean.class || included == JsonInclude.Include.NON_DEFAULT
                || isIgnored || leavesOutZero(Beans.find(type, JsonInclude.class))
                || field != null && Beans.annotations(field)
                        .anyMatch(it -> Nullability.marks(it) || leavesOutZero(it) || Beans.isWriteOnly(it));
        Predicate<Property> isParameter = it -> it.member() instanceof Executable && fieldOf(it) == null;
        Predicate<Property> isAssigned = it -> it.member() instanceof Field f && !Modifier.isPublic(f.getModifiers());
        Predicate<Property> other = isParameter.test(property) ? isAssigned
                : isAssigned.test(property) ? isParameter : it -> false;
        return new Primitive(property, isOptional, field != null && hasDefault(field),
                all.stream().filter(other).filter(it -> it.raw().isPrimitive()).map(Property::name).toList());
    }

    private Field fieldOf(Property property) {
        return Beans.dataFields(type).stream().filter(it -> belongsTo(property, it)).findFirst().orElse(null);
    }

    private static boolean leavesOutZero(Annotation annotation) {
        return annotation instanceof JsonInclude include && include.value() == JsonInclude.Include.NON_DEFAULT;
    }

    private boolean hasDefault(Field field) {
        var primary = KotlinDetector.isKotlinType(type) ? BeanUtils.findPrimaryConstructor(type) : null;
        if (primary != null) { // Kotlin requires an initial value of any other property.
            int index = Arrays.asList(BeanUtils.getParameterNames(primary)).indexOf(field.getName());
            return index < 0 || new MethodParameter(primary, index).isOptional();
        }
        Field holder = ReflectionUtils.findField(made, field.getName());
        return ReflectionUtils.findMethod(type, "$default$" + field.getName()) != null // It is Lombok's.
                || holder != null && Beans.hasDefault(made, holder);
    }
}
