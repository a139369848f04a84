package io.github.postrider.spring.internal.decode;

import io.github.postrider.spring.internal.base.Libraries;
import io.github.postrider.spring.internal.base.json.Jackson2;
import io.github.postrider.spring.internal.base.json.Jackson3;
import io.github.postrider.spring.internal.base.json.Json;
import java.io.IOException;
import java.lang.reflect.Type;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Supplier;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.util.function.SingletonSupplier;

/** Finds and remembers the shapes of types. */
public final class Shapes {
    interface Source {
        /** The id is null, or names one of the type's subtypes. */
        Shape shape(Type type, String typeId) throws IOException;
    }

    private record Subtype(Type type, String id) {}

    private static final int MAX_SHAPES = 10_000;

    final Json json;
    private final SingletonSupplier<Source> source;
    private final Map<Subtype, Shape> shapes = new ConcurrentHashMap<>();

    public Shapes(Json json) {
        this(json, () -> Libraries.JACKSON_2 && json.require() instanceof Jackson2 two
                ? new Jackson2Shapes(two) : new Jackson3Shapes((Jackson3) json.require()));
    }

    Shapes(Json json, Supplier<Source> source) {
        this.json = json;
        this.source = SingletonSupplier.of(source);
    }

    /** Returns null for an id that the resolver refuses. It may be the service's own, and throw anything. */
    static <T> T subtype(Callable<T> resolver) {
        try {
            return resolver.call();
        } catch (Exception e) {
            return null;
        }
    }

    /** An id that names no subtype is not remembered, because it comes from a record. Reading reports it. */
    public Shape of(Type type, String typeId) {
        var key = new Subtype(type, typeId);
        Shape shape = shapes.get(key);
        if (shape == null) {
            try {
                shape = source.obtain().shape(type, typeId);
                String other = shape.kind() != Shape.Kind.BEAN && !shape.type().isEnum() && shape.fault() == null
                        ? null : json.require().foreignAnnotation(shape.type());
                shape = other == null ? shape
                        : Shape.faulty(shape.type(), shape.type().getSimpleName() + " " + other);
            } catch (IOException | RuntimeException e) {
                // Without a fault, a change in Jackson's implementation classes would silently end the checks.
                Throwable cause = NestedExceptionUtils.getMostSpecificCause(e);
                shape = Shape.faulty(Void.class, Objects.toString(cause.getMessage(), "Jackson fails with " + cause));
            }
            if (typeId == null || shape.kind() == Shape.Kind.BEAN && shapes.size() < MAX_SHAPES) {
                shapes.put(key, shape);
            }
        }
        return shape;
    }
}
