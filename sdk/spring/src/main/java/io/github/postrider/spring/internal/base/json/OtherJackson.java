package io.github.postrider.spring.internal.base.json;

import io.github.postrider.spring.internal.base.Libraries;
import java.lang.reflect.AnnotatedElement;
import java.util.ArrayList;
import java.util.List;
import org.springframework.core.annotation.MergedAnnotations;
import org.springframework.core.annotation.MergedAnnotations.SearchStrategy;
import org.springframework.util.ReflectionUtils;

/** Finds annotations that only the other version of Jackson obeys, such as a serializer that masks a field. */
final class OtherJackson {
    private static final List<String> FOR_READING = List.of("JsonDeserialize", "JsonPOJOBuilder");

    private OtherJackson() {}

    /** Returns null if there is none, or each has its counterpart beside it. */
    static String annotation(Class<?> type, int version, boolean isRead) {
        if (!Libraries.JACKSON_2 || !Libraries.JACKSON_3 || type.getName().startsWith("java.")) {
            return null;
        }
        var elements = new ArrayList<AnnotatedElement>(List.of(type));
        ReflectionUtils.doWithFields(type, elements::add);
        ReflectionUtils.doWithMethods(type, elements::add, ReflectionUtils.USER_DECLARED_METHODS);
        for (var constructor : type.getDeclaredConstructors()) {
            elements.addAll(List.of(constructor.getParameters()));
        }
        String own = packageOf(version);
        String other = packageOf(version == 2 ? 3 : 2);
        for (AnnotatedElement element : elements) {
            var all = MergedAnnotations.from(element, SearchStrategy.TYPE_HIERARCHY);
            for (var each : all) {
                String name = each.getType().getSimpleName();
                if (each.getType().getName().startsWith(other) && !all.isPresent(own + name)
                        && (isRead || !FOR_READING.contains(name))) {
                    return "has %s%s, which Jackson %d ignores; import it from %s, or set postrider.jackson"
                            .formatted(other, name, version, own + name);
                }
            }
        }
        return null;
    }

    private static String packageOf(int version) {
        return (version == 2 ? "com.fasterxml" : "tools") + ".jackson.databind.annotation.";
    }
}
