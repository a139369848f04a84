package io.github.postrider.spring;

import java.lang.annotation.Annotation;
import java.lang.reflect.AnnotatedElement;
import java.util.stream.Stream;

/** Finds any library's Nullable. It needs no Jackson, because handlers are found before the mapper is required. */
final class Nullability {
    private Nullability() {}

    static boolean isMarked(AnnotatedElement element) {
        return Stream.of(element.getAnnotations()).anyMatch(Nullability::marks);
    }

    static boolean marks(Annotation annotation) {
        return annotation.annotationType().getSimpleName().equals("Nullable");
    }
}
