package io.github.postrider.spring.internal.decode;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.postrider.spring.internal.base.Failure;
import java.util.Map;
import org.junit.jupiter.api.Test;

/** The shapes come from Jackson's implementation classes, which any release may change. */
class ShapesTest {
    @Test
    void typeThatJacksonCannotDescribeIsRefused() {
        var shapes = new Shapes(null, () -> (type, id) -> {
            throw new NullPointerException();
        });
        assertThat(Inspection.fault(shapes, Object.class)).contains("NullPointerException");
    }

    @Test
    void subtypeThatJacksonCannotDescribeIsNotReadUnchecked() {
        var shapes = new Shapes(null, () -> (type, id) -> {
            if (id != null) {
                throw new ClassCastException("another implementation");
            }
            return Shape.subtypes(Object.class, "kind");
        });
        assertThatThrownBy(() -> new Inspection(shapes, false).visit(Object.class, Map.of("kind", "a"), "", true))
                .isInstanceOf(Failure.class).hasMessage("another implementation");
    }
}
