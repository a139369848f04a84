package io.github.postrider.spring.internal.decode;

import static java.nio.charset.StandardCharsets.UTF_8;
import static java.time.temporal.ChronoField.EPOCH_DAY;
import static java.time.temporal.ChronoField.INSTANT_SECONDS;

import com.fasterxml.jackson.annotation.JsonAlias;
import com.fasterxml.jackson.annotation.JsonFormat;
import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.json.Json;
import java.io.IOException;
import java.time.Duration;
import java.time.Instant;
import java.time.OffsetDateTime;
import java.time.ZonedDateTime;
import java.time.temporal.TemporalAccessor;
import java.time.temporal.TemporalAmount;
import java.util.Calendar;
import java.util.Date;
import java.util.List;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** Finds the numbers and empty texts of which Jackson would make another value. */
final class Scalars {
    private static final Pattern NUMBER = Pattern.compile("[+-]?\\d+(\\.\\d*)?");
    // These are the years 2000 and 2100.
    private static final long FIRST_SECOND = 946_684_800;
    private static final long LAST_SECOND = 4_102_444_800L;
    private static final long YEAR_10000 = 253_402_300_800L;

    private Scalars() {}

    /** It runs for each value, and passes those that fit their type's own kind. */
    static boolean isDoubtful(Class<?> type, Object value) {
        if (value instanceof String text) {
            return type != String.class && (isEmpty(text) || NUMBER.matcher(text).matches());
        }
        return value instanceof Number && (type == Byte.class || type == byte.class || !isNumber(type));
    }

    static boolean isInSeconds(Class<?> type) {
        return List.of(Instant.class, OffsetDateTime.class, ZonedDateTime.class, Duration.class).contains(type);
    }

    /** The shape NUMBER_INT declares nothing, because Jackson then writes milliseconds, and still reads seconds. */
    static boolean isDeclared(JsonFormat format, Class<?> type, Object value) {
        return format != null && (value instanceof String || type == Duration.class && !format.pattern().isEmpty()
                || format.shape().isNumeric() && format.shape() != JsonFormat.Shape.NUMBER_INT
                        && value instanceof Number number && Math.abs(number.doubleValue()) < YEAR_10000);
    }

    static void check(Json json, Class<?> declared, Object value, String path) {
        Class<?> type = ClassUtils.resolvePrimitiveIfNecessary(declared);
        String text = value.toString();
        if (isEmpty(text) && (isNumber(type) || type == Boolean.class)) {
            throw Failure.undecodable(path + " is an empty text, which is no " + type.getSimpleName());
        }
        boolean mayGuess = type.isEnum() || Stream.of(Byte.class, Boolean.class, TemporalAccessor.class,
                TemporalAmount.class, Date.class, Calendar.class).anyMatch(it -> it.isAssignableFrom(type));
        try {
            String token = value instanceof String ? '"' + text + '"' : text;
            Object read = mayGuess && !isEmpty(text) ? read(json, token, type) : null;
            if (read == null || isPlain(read, text) || text.equals(String.valueOf(json.tree(json.write(read))))) {
                return; // If the mapper writes the same number, that is the type's form.
            }
        } catch (IOException e) {
            return; // Reading the payload reports it.
        }
        if (!readsMilliseconds(json, type)) {
            throw Failure.undecodable(path + " is a number, whose meaning as a " + type.getSimpleName()
                    + " is unknown; take a number, or " + (!isInSeconds(type) ? "give it a @JsonDeserialize"
                            : "mark it @JsonFormat(shape = NUMBER) for seconds, and add "
                                    + "without = READ_DATE_TIMESTAMPS_AS_NANOSECONDS for milliseconds"));
        }
    }

    private static boolean isPlain(Object read, String text) {
        if (read instanceof Enum<?> constant) {
            return !text.equals(Integer.toString(constant.ordinal())) || ReflectionUtils
                    .findField(constant.getDeclaringClass(), constant.name()).isAnnotationPresent(JsonAlias.class);
        }
        long second = read instanceof Date date ? date.getTime() / 1000
                : read instanceof Calendar calendar ? calendar.getTimeInMillis() / 1000
                : !(read instanceof TemporalAccessor time) ? 0
                : time.isSupported(INSTANT_SECONDS) ? time.getLong(INSTANT_SECONDS)
                : time.isSupported(EPOCH_DAY) ? time.getLong(EPOCH_DAY) * 86_400 : 0;
        return read instanceof Boolean ? text.matches("[01]") : second >= FIRST_SECOND && second < LAST_SECOND;
    }

    /** Jackson takes a fraction for seconds, and an integer too, unless the service has said otherwise. */
    private static boolean readsMilliseconds(Json json, Class<?> type) {
        try {
            return type != Boolean.class && read(json, "1000", type).equals(read(json, "1.0", type));
        } catch (IOException e) {
            return false;
        }
    }

    private static Object read(Json json, String text, Class<?> type) throws IOException {
        return json.read(text.getBytes(UTF_8), type);
    }

    private static boolean isEmpty(String text) {
        return text.isBlank() || text.equals("null");
    }

    private static boolean isNumber(Class<?> type) {
        return type.isPrimitive() ? type != boolean.class : Number.class.isAssignableFrom(type);
    }
}
