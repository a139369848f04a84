package io.github.postrider.spring;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.lang.reflect.Parameter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.TreeMap;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Test;
import org.springframework.boot.context.properties.bind.DataObjectPropertyName;
import org.springframework.boot.context.properties.bind.DefaultValue;

/** Compares the manual's table of properties with the code. */
class ReferenceTest {
    private static final Pattern ROW = Pattern.compile("(?m)^\\| (`[a-z`, -]+) \\| (.+?) \\| .+ \\|(.*)\\|$");

    @Test
    void tableHasEachPropertyWithItsDefault() throws IOException {
        var expected = new TreeMap<String, String>();
        parameters(PostriderProperties.class).forEach((name, parameter) -> {
            String value = defaultOf(parameter);
            expected.put(name, value == null || value.isEmpty() ? "none" : "`" + value + "`");
        });
        assertThat(column(2)).isEqualTo(expected);
    }

    @Test
    void tableSaysWhatAFurtherGroupInherits() throws IOException {
        var expected = new TreeMap<String, String>();
        parameters(PostriderProperties.class).keySet().forEach(name -> expected.put(name, ""));
        parameters(PostriderProperties.Further.class).forEach((name, parameter) ->
                expected.put(name, defaultOf(parameter) == null ? "inherits" : "default"));
        expected.putAll(Map.of("topics", "required", "start", "default"));
        assertThat(column(3)).isEqualTo(expected);
    }

    private static String defaultOf(Parameter parameter) {
        DefaultValue value = parameter.getAnnotation(DefaultValue.class);
        return value != null ? String.join(",", value.value()) : parameter.getType() == boolean.class ? "false" : null;
    }

    private static Map<String, Parameter> parameters(Class<?> record) {
        var all = new TreeMap<String, Parameter>();
        for (Parameter parameter : record.getDeclaredConstructors()[0].getParameters()) {
            all.put(DataObjectPropertyName.toDashedForm(parameter.getName()), parameter);
        }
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
