package io.github.postrider.spring;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.lang.reflect.Type;
import java.util.Map;
import java.util.Optional;
import java.util.function.Predicate;
import org.springframework.beans.factory.BeanFactoryUtils;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.context.ApplicationContext;
import org.springframework.util.Assert;
import org.springframework.util.function.SingletonSupplier;

/** Reads and writes JSON with the service's own mapper, of Jackson 2 or 3. */
final class Json {
    interface Mapper {
        byte[] write(Object value) throws IOException;

        /** Refuses trailing text, and 19.99 for an integer, which Jackson would read as 19. */
        Object read(byte[] json, Type type) throws IOException;

        /** Returns the package of the other Jackson's tree, which this one would write as a bean with flags. */
        String foreignNodes();
    }

    private final SingletonSupplier<Optional<Mapper>> mapper;

    /** The mapper is looked up on first use, because an entity listener needs the outbox before most beans exist. */
    Json(ApplicationContext context) {
        mapper = SingletonSupplier.of(() -> find(context));
    }

    private static Optional<Mapper> find(ApplicationContext context) {
        String preferred = context.getEnvironment().getProperty("spring.http.converters.preferred-json-mapper");
        boolean prefers2 = Libraries.JACKSON_2 && "jackson2".equals(preferred);
        return (Libraries.JACKSON_3 && !prefers2 ? Jackson3.find(context) : Optional.<Mapper>empty())
                .or(() -> Libraries.JACKSON_2 ? Jackson2.find(context) : Optional.empty());
    }

    /** Chooses among several beans as Spring does for a parameter with the usual name. */
    static <T> Optional<T> bean(ListableBeanFactory beans, Class<T> type, String usualName, Predicate<T> writesJson) {
        T unique = beans.getBeanProvider(type).getIfUnique();
        if (unique != null && writesJson.test(unique)) {
            return Optional.of(unique);
        }
        Map<String, T> all = BeanFactoryUtils.beansOfTypeIncludingAncestors(beans, type);
        all.values().removeIf(writesJson.negate());
        Assert.state(all.size() < 2 || all.containsKey(usualName),
                () -> "the service has several JSON mappers, " + all.keySet() + "; mark one as @Primary");
        return Optional.ofNullable(all.get(usualName)).or(() -> all.values().stream().findFirst());
    }

    Mapper require() {
        return mapper.obtain().orElseThrow(() -> new IllegalStateException("the service has no JSON mapper; add "
                + "spring-boot-starter-json on Boot 3, or spring-boot-starter-jackson on Boot 4"));
    }

    byte[] write(Object value) {
        Mapper found = require();
        Assert.isTrue(value == null || !value.getClass().getName().startsWith(found.foreignNodes()),
                "this JsonNode is of another Jackson version than the service's mapper; pass its bytes instead");
        try {
            return found.write(value);
        } catch (IOException e) {
            throw new IllegalArgumentException("cannot write a " + value.getClass().getName() + " as JSON", e);
        }
    }

    String text(Object value) {
        return new String(write(value), UTF_8);
    }

    Object read(byte[] json, Type type) throws IOException {
        return require().read(json, type);
    }

    /** Without a mapper, the database has to decide. */
    boolean rejects(byte[] json) {
        try {
            if (mapper.obtain().isPresent()) {
                read(json, Object.class);
            }
            return false;
        } catch (IOException e) {
            return true;
        }
    }
}
