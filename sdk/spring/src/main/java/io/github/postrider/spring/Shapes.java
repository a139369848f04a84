package io.github.postrider.spring;

import java.io.IOException;
import java.lang.reflect.Type;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.util.function.SingletonSupplier;

/** Finds and remembers the shapes of types. */
final class Shapes {
    interface Source {
        /** The id is null, or names one of the type's subtypes. */
        Layout layout(Type type, String typeId) throws IOException;
    }

    private record Subtype(Type type, String id) {}

    private static final int MAX_LAYOUTS = 10_000;

    final Json json;
    private final SingletonSupplier<Source> source;
    private final Map<Subtype, Layout> layouts = new ConcurrentHashMap<>();

    Shapes(Json json) {
        this.json = json;
        source = SingletonSupplier.of(() -> Libraries.JACKSON_2 && json.require() instanceof Jackson2 two
                ? new Jackson2Shapes(two) : new Jackson3Shapes((Jackson3) json.require()));
    }

    /** An id that names no subtype is not remembered, because it comes from a record. Reading reports it. */
    Layout of(Type type, String typeId) {
        var key = new Subtype(type, typeId);
        Layout layout = layouts.get(key);
        if (layout == null) {
            try {
                layout = source.obtain().layout(type, typeId);
                String other = layout.kind() != Layout.Kind.BEAN && !layout.type().isEnum() && layout.fault() == null
                        ? null : json.require().foreignAnnotation(layout.type());
                layout = other == null ? layout
                        : Layout.faulty(layout.type(), layout.type().getSimpleName() + " " + other);
            } catch (IOException | RuntimeException e) {
                boolean isDefinition = typeId == null || typeId.equals(Layout.ITSELF);
                layout = Layout.faulty(Void.class,
                        isDefinition ? NestedExceptionUtils.getMostSpecificCause(e).getMessage() : null);
            }
            if (typeId == null || layout.kind() == Layout.Kind.BEAN && layouts.size() < MAX_LAYOUTS) {
                layouts.put(key, layout);
            }
        }
        return layout;
    }
}
