package io.github.postrider.spring;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.regex.Pattern;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Keeps the packages under internal importing one way. */
class LayersTest {
    private static final Path INTERNAL = Path.of("src/main/java/io/github/postrider/spring/internal");
    // Each may use those before it.
    private static final List<String> LAYERS = List.of("base", "base.json", "base.tracing", "base.transaction",
            "schema", "outbox", "position", "backlog", "decode", "inbox", "kafka");
    private static final Pattern PLAIN_API = Pattern.compile("(DeadLetterEvent|EventDecoder|EventHandler|OutboxEvent"
            + "|PermanentException|PostriderHandler|RetryAfterException|PostriderConsumer\\.(Deleted|Status|Wait))\\b");
    private static final Pattern USE = Pattern.compile("io\\.github\\.postrider\\.spring\\.([\\w.]+)");
    private static final Pattern PACKAGE = Pattern.compile("internal\\.([a-z.]+)(\\.[A-Z].*)?");

    @Test
    void eachPackageUsesOnlyThoseBelowItAndTheApisPlainTypes() throws IOException {
        try (var files = Files.walk(INTERNAL)) {
            assertThat(files.filter(Files::isRegularFile)).isNotEmpty().allSatisfy(file -> {
                String layer = INTERNAL.relativize(file.getParent()).toString().replace(File.separatorChar, '.');
                assertThat(LAYERS).contains(layer);
                assertThat(upwardUses(layer, Files.readString(file))).isEmpty();
            });
        }
    }

    @ParameterizedTest
    @CsvSource({"outbox, internal.backlog.Delivery, false", "backlog, internal.outbox.Fields, true",
        "base, internal.base.json.Json, false", "inbox, internal.kafka.Member.POLL, false", "kafka, Outbox, false",
        "kafka, PostriderConsumer, false", "kafka, PostriderConsumer.Wait, true", "inbox, test.TestEvents, false"})
    void findsAnUpwardUse(String layer, String name, boolean isAllowed) {
        assertThat(upwardUses(layer, "var it = io.github.postrider.spring." + name + ";")).hasSize(isAllowed ? 0 : 1);
    }

    private static List<String> upwardUses(String layer, String source) {
        List<String> allowed = LAYERS.subList(0, LAYERS.indexOf(layer) + 1);
        return USE.matcher(source).results().map(use -> use.group(1)).filter(name -> {
            var internal = PACKAGE.matcher(name);
            return internal.matches() ? !allowed.contains(internal.group(1)) : !PLAIN_API.matcher(name).lookingAt();
        }).toList();
    }
}
