package writer;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.util.stream.Collectors.joining;
import static org.assertj.core.api.Assertions.assertThat;

import java.io.File;
import java.nio.file.Path;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

class OptionalLibrariesTest {
    private static final String OPTIONAL = ".*(kafka|jackson|json|hibernate|jpa|spring-orm|spring-data|boot-data|batis"
            + "|validat|tracing|opentelemetry|flyway|persistence-api|transaction-api|aspect|tink)[^/]*\\.jar";

    @Test
    void writerNeedsNoKafkaJacksonOrOrm() throws Exception {
        assertThat(runWithout(OPTIONAL, Writer.class))
                .contains("has no JSON mapper", "headers {tenant=eu}, applied 0", "postrider.group is not set");
    }

    @Test
    void onlyAKeyFileNeedsTink() throws Exception {
        assertThat(runWithout(".*(tink|hibernate-core|jpa|flyway)[^/]*\\.jar", WithoutKeys.class))
                .contains("handled TEA", "key-file is set, but the service has no Tink", "com.google.crypto.tink:tink");
    }

    private static String runWithout(String jars, Class<?> main) throws Exception {
        String classPath = Stream.of(System.getProperty("java.class.path").split(File.pathSeparator))
                .filter(entry -> !entry.matches(jars)).collect(joining(File.pathSeparator));
        Process process = new ProcessBuilder(Path.of(System.getProperty("java.home"), "bin", "java").toString(),
                "-XX:TieredStopAtLevel=1", "-cp", classPath, main.getName()).redirectErrorStream(true).start();

        String output = new String(process.getInputStream().readAllBytes(), UTF_8);
        assertThat(process.waitFor()).as(output).isZero();
        return output;
    }
}
