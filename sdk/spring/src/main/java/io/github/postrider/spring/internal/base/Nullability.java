package io.github.postrider.spring.internal.base;

import java.lang.annotation.Annotation;
import java.lang.reflect.AnnotatedElement;
import java.util.stream.Stream;

/** Finds any library's Nullable. It needs no Jackson, because handlers are found before the mapper is required. */
public final class Nullability {
    private Nullability() {}

    public static boolean isMarked(AnnotatedElement element) {
        return Stream.of(element.getAnnotations()).anyMatch(Nullability::marks);
    }

    public static boolean marks(Annotation annotation) {
        return annotation.annotationType().getSimpleName().equals("Nullable");
    }
}
