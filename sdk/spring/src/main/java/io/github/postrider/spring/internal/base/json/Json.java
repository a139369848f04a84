package io.github.postrider.spring.internal.base.json;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.postrider.spring.internal.base.Libraries;
import java.io.IOException;
import java.lang.reflect.Type;
import java.util.Map;
import java.util.Optional;
import java.util.function.Predicate;
import org.springframework.beans.factory.BeanFactoryUtils;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.context.ApplicationContext;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.util.Assert;
import org.springframework.util.function.SingletonSupplier;

/** Reads and writes JSON with the service's own mapper, of Jackson 2 or 3. */
public final class Json implements SmartInitializingSingleton {
    public interface Mapper {
        /** Returns why only the other version of Jackson would read a class as it is meant, or null. */
        String foreignAnnotation(Class<?> type);

        byte[] write(Object value) throws IOException;

        /**
         * Ignores unknown members. Refuses trailing text, and 19.99 for an integer, which Jackson would read as 19.
         *
         * @param allowsAbsent whether a primitive may lack a value, whatever the service's mapper says
         */
        Object read(byte[] json, Type type, boolean allowsAbsent) throws IOException;

        /** Returns the payload's member in which read has failed, or null. */
        String failedField(IOException error);

        /** Returns maps, lists and scalars, whatever the service's settings. */
        Object tree(byte[] json) throws IOException;

        /** Returns a tree in which no number has passed through a float. */
        Object exactTree(byte[] json) throws IOException;

        /** Returns the JSON of an object's members, in order. */
        Map<String, byte[]> members(byte[] json) throws IOException;
    }

    /** A value would not be in the JSON. */
    static final class Loss extends IllegalArgumentException {
        private static final long serialVersionUID = 1;

        Loss(String pointer, Object value, String reason) {
            // An index is that of the last item that was written, so it would mislead.
            super("payload" + pointer.replaceAll("/\\d+(?=/|$)", "").replace('/', '.') + ", a "
                    + value.getClass().getName() + ", " + reason);
        }
    }

    private final SingletonSupplier<Optional<Mapper>> mapper;

    /** The mapper is looked up on first use, because an entity listener needs the outbox before most beans exist. */
    public Json(ApplicationContext context) {
        mapper = SingletonSupplier.of(() -> find(context));
    }

    /** With two versions, the question of which to use must not wait for the first event. */
    @Override
    public void afterSingletonsInstantiated() {
        if (Libraries.JACKSON_2 && Libraries.JACKSON_3) {
            mapper.obtain();
        }
    }

    private static Optional<Mapper> find(ApplicationContext context) {
        var environment = context.getEnvironment();
        String forWeb = environment.getProperty("spring.http.converters.preferred-json-mapper", "");
        int version = environment.getProperty("postrider.jackson", Integer.class, forWeb.equals("jackson2") ? 2
                : forWeb.equals("jackson") && Libraries.BOOT_4 ? 3 : 0);
        Optional<Mapper> three = Libraries.JACKSON_3 && version != 2 ? Jackson3.find(context) : Optional.empty();
        Optional<Mapper> two = Libraries.JACKSON_2 && version != 3 ? Jackson2.find(context) : Optional.empty();
        Assert.state(two.isEmpty() || three.isEmpty(), "the service has mappers of Jackson 2 and 3, which write "
                + "events differently; set postrider.jackson to the version that its events are made for");
        Assert.state(version == 0 || three.isPresent() || two.isPresent(),
                () -> "the service has no mapper of Jackson " + version + "; declare one, or change postrider.jackson");
        return three.or(() -> two);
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

    /** Returns the object with which a text begins, or an empty one. It needs Jackson, but no mapper of the service. */
    public static Map<?, ?> leadingObject(String text) {
        try {
            Object value = Libraries.JACKSON_2 ? Jackson2.leading(text) : Jackson3.leading(text);
            return value instanceof Map<?, ?> object ? object : Map.of();
        } catch (IOException e) {
            return Map.of();
        }
    }

    public Mapper require() {
        return mapper.obtain().orElseThrow(() -> new IllegalStateException("the service has no JSON mapper; add "
                + "spring-boot-starter-json on Boot 3, or spring-boot-starter-jackson on Boot 4"));
    }

    public byte[] write(Object value) {
        Mapper found = require();
        try {
            return found.write(value);
        } catch (IOException e) {
            if (NestedExceptionUtils.getMostSpecificCause(e) instanceof Loss loss) {
                throw loss;
            }
            throw new IllegalArgumentException("cannot write a " + value.getClass().getName() + " as JSON", e);
        }
    }

    public String text(Object value) {
        return new String(write(value), UTF_8);
    }

    public Object read(byte[] json, Type type) throws IOException {
        return require().read(json, type, true);
    }

    /** Returns null unless the value is JSON. */
    public Object tree(byte[] json) {
        try {
            return json == null || mapper.obtain().isEmpty() ? null : require().tree(json);
        } catch (IOException e) {
            return null;
        }
    }

    /** Returns the content of a string or the digits of an integer, and otherwise nothing. */
    public String string(byte[] json) {
        Object value = tree(json);
        String text = value instanceof String || value instanceof Number ? value.toString() : "";
        return UTF_8.newEncoder().canEncode(text) ? text : "";
    }

    /** Returns nothing unless the value is a JSON object in UTF-8, in which alone Jackson knows the bytes' offsets. */
    public Map<String, byte[]> members(byte[] json) {
        try {
            return json == null || mapper.obtain().isEmpty() ? Map.of() : require().members(json);
        } catch (IOException | IndexOutOfBoundsException | IllegalArgumentException e) {
            return Map.of();
        }
    }

    /** Without a mapper, the database has to decide. */
    public boolean rejects(byte[] json) {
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
