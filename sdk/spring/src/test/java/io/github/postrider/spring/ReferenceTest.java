package io.github.postrider.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.springframework.test.util.ReflectionTestUtils.getField;

import io.github.postrider.spring.internal.base.GroupOptions;
import io.github.postrider.spring.internal.base.GroupOptions.OnFailure;
import io.github.postrider.spring.internal.base.GroupOptions.Start;
import java.io.IOException;
import java.lang.reflect.Parameter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.DataObjectPropertyName;
import org.springframework.boot.context.properties.bind.DefaultValue;

/** Compares the manual's table of properties with the code. */
class ReferenceTest {
    private static final Pattern ROW = Pattern.compile("(?m)^\\| (`[a-z`, -]+) \\| (.+?) \\| .+ \\|(.*)\\|$");

    @Test
    void tableHasEachPropertyWithItsDefault() throws IOException {
        var expected = new TreeMap<String, String>();
        parameters(PostriderProperties.class, GroupOptions.class).forEach((name, parameter) -> {
            String value = defaultOf(parameter);
            expected.put(name, value == null || value.isEmpty() ? "none" : "`" + value + "`");
        });
        assertThat(column(2)).isEqualTo(expected);
    }

    @Test
    void tableSaysWhatAFurtherGroupInherits() throws IOException {
        var expected = new TreeMap<String, String>();
        parameters(PostriderProperties.class).keySet().forEach(name -> expected.put(name, ""));
        var top = new GroupOptions(Set.of("t"), true, Set.of("*"), OnFailure.SKIP, Duration.ZERO, Duration.ZERO, true,
                Start.LATEST, 2, 2, 2, "keys.json", true);
        GroupOptions defaults = new Binder().bindOrCreate("none", GroupOptions.class);
        GroupOptions further = defaults.inheriting(top, name -> false);
        parameters(GroupOptions.class).forEach((name, parameter) -> {
            boolean isSame = getField(top, parameter.getName()).equals(getField(further, parameter.getName()));
            expected.put(name, isSame ? "inherits" : "default");
            // The name under which it is asked for must be its own.
            assertThat(getField(top.inheriting(defaults, name::equals), parameter.getName()))
                    .isEqualTo(getField(top, parameter.getName()));
        });
        expected.put("topics", "required");
        assertThat(column(3)).isEqualTo(expected);
    }

    private static String defaultOf(Parameter parameter) {
        DefaultValue value = parameter.getAnnotation(DefaultValue.class);
        return value != null ? String.join(",", value.value()) : parameter.getType() == boolean.class ? "false" : null;
    }

    private static Map<String, Parameter> parameters(Class<?>... records) {
        var all = new TreeMap<String, Parameter>();
        Stream.of(records).flatMap(record -> Stream.of(record.getDeclaredConstructors()[0].getParameters()))
                .forEach(parameter -> all.put(DataObjectPropertyName.toDashedForm(parameter.getName()), parameter));
        return all;
    }

    private static Map<String, String> column(int group) throws IOException {
        var cells = new TreeMap<String, String>();
        ROW.matcher(Files.readString(Path.of("../../docs/reference/spring.md"))).results().forEach(row -> {
            for (String name : row.group(1).replace("`", "").split(", ")) {
                cells.put(name, row.group(group).strip());
            }
        });
        return cells;
    }
}
