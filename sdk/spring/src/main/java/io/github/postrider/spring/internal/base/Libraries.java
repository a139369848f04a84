package io.github.postrider.spring.internal.base;

import java.util.stream.Stream;
import org.springframework.util.ClassUtils;

/** Says which optional libraries the service has. A class that uses one must not be loaded without it. */
public final class Libraries {
    private static final ClassLoader LOADER = Libraries.class.getClassLoader();

    public static final boolean BOOT_4 = has("org.springframework.boot.EnvironmentPostProcessor");
    public static final boolean H2 = has("org.h2.Driver");
    public static final boolean JPA =
            has("jakarta.persistence.Entity") && has("org.springframework.orm.jpa.JpaDialect");
    public static final boolean HIBERNATE = JPA && has("org.hibernate.Session");
    public static final boolean JACKSON_2 = has("com.fasterxml.jackson.databind.ObjectMapper");
    public static final boolean JACKSON_3 = has("tools.jackson.databind.json.JsonMapper");
    public static final boolean KAFKA = has("org.springframework.kafka.core.ConsumerFactory");
    public static final boolean MICROMETER = has("io.micrometer.core.instrument.MeterRegistry");
    public static final boolean MICROMETER_TRACING = has("io.micrometer.tracing.Tracer");
    public static final boolean MYBATIS = has("org.mybatis.spring.SqlSessionHolder");
    public static final boolean OPEN_TELEMETRY = has("io.opentelemetry.api.OpenTelemetry");
    public static final boolean TINK = has("com.google.crypto.tink.DeterministicAead");
    public static final boolean VALIDATION = has("jakarta.validation.Validator");
    public static final String NO_KAFKA = "the service has no Kafka consumer factory; "
            + "add spring-kafka on Boot 3, or spring-boot-starter-kafka on Boot 4";

    private Libraries() {}

    /** Returns those of these classes that the service has. */
    public static Stream<Class<?>> classes(String... names) {
        return Stream.of(names).filter(Libraries::has).map(name -> ClassUtils.resolveClassName(name, LOADER));
    }

    private static boolean has(String className) {
        return ClassUtils.isPresent(className, LOADER);
    }
}
