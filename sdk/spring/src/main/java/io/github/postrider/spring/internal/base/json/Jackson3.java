package io.github.postrider.spring.internal.base.json;

import java.io.IOException;
import java.lang.reflect.Type;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Optional;
import java.util.function.Supplier;
import org.springframework.beans.factory.ListableBeanFactory;
import tools.jackson.core.JacksonException;
import tools.jackson.core.JsonGenerator;
import tools.jackson.core.JsonToken;
import tools.jackson.core.json.JsonFactory;
import tools.jackson.databind.BeanDescription;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.MapperFeature;
import tools.jackson.databind.ObjectMapper;
import tools.jackson.databind.SerializationConfig;
import tools.jackson.databind.SerializationContext;
import tools.jackson.databind.ValueSerializer;
import tools.jackson.databind.jsontype.TypeSerializer;
import tools.jackson.databind.module.SimpleModule;
import tools.jackson.databind.ser.ValueSerializerModifier;
import tools.jackson.databind.ser.bean.BeanSerializerBase;
import tools.jackson.databind.ser.std.ToEmptyObjectSerializer;

/** The mapper of Boot 4. Its copy refuses to lose data, and sets final fields as Jackson 2 does. */
public record Jackson3(ObjectMapper mapper, ObjectMapper copy, WrittenMembers written) implements Json.Mapper {
    private static final ObjectMapper PLAIN = new ObjectMapper();

    static Optional<Json.Mapper> find(ListableBeanFactory beans) {
        return Json.bean(beans, ObjectMapper.class, "jacksonJsonMapper",
                it -> it.tokenStreamFactory() instanceof JsonFactory).map(Jackson3::of);
    }

    static Jackson3 of(ObjectMapper mapper) {
        var checks = new Checks();
        var module = new SimpleModule("postrider").setSerializerModifier(checks);
        var copy = mapper.rebuild().enable(MapperFeature.ALLOW_FINAL_FIELDS_AS_MUTATORS).addModule(module).build();
        return new Jackson3(mapper, copy, checks.written);
    }

    static Object leading(String text) throws IOException {
        return checked(() ->
                PLAIN.readerFor(Object.class).without(DeserializationFeature.FAIL_ON_TRAILING_TOKENS).readValue(text));
    }

    @Override
    public String foreignAnnotation(Class<?> type) {
        return mapper.deserializationConfig().findMixInClassFor(type) != null ? null
                : OtherJackson.annotation(type, 3, true);
    }

    @Override
    public byte[] write(Object value) throws IOException {
        return checked(() -> copy.writeValueAsBytes(value));
    }

    @Override
    public Object read(byte[] json, Type type, boolean allowsAbsent) throws IOException {
        var reader = checked(() -> copy.readerFor(mapper.constructType(type)))
                .with(DeserializationFeature.FAIL_ON_TRAILING_TOKENS)
                .withoutFeatures(DeserializationFeature.ACCEPT_FLOAT_AS_INT,
                        DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES,
                        DeserializationFeature.FAIL_ON_IGNORED_PROPERTIES);
        var chosen = allowsAbsent ? reader.without(DeserializationFeature.FAIL_ON_NULL_FOR_PRIMITIVES) : reader;
        return checked(() -> chosen.readValue(json));
    }

    @Override
    public String failedField(IOException error) {
        return error.getCause() instanceof JacksonException e && !e.getPath().isEmpty()
                ? e.getPath().get(0).getPropertyName() : null;
    }

    @Override
    public Object tree(byte[] json) throws IOException {
        return checked(() -> PLAIN.readValue(json, Object.class));
    }

    @Override
    public Object exactTree(byte[] json) throws IOException {
        return checked(() ->
                PLAIN.readerFor(Object.class).with(DeserializationFeature.USE_BIG_DECIMAL_FOR_FLOATS).readValue(json));
    }

    @Override
    public Map<String, byte[]> members(byte[] json) throws IOException {
        return checked(() -> {
            var members = new LinkedHashMap<String, byte[]>();
            try (var parser = PLAIN.createParser(json)) {
                boolean isObject = parser.nextToken() == JsonToken.START_OBJECT;
                for (String name; isObject && (name = parser.nextName()) != null; ) {
                    parser.nextToken();
                    int start = (int) parser.currentTokenLocation().getByteOffset();
                    parser.skipChildren().finishToken();
                    members.put(name, Arrays.copyOfRange(json, start, (int) parser.currentLocation().getByteOffset()));
                }
                return parser.nextToken() == null ? members : Map.<String, byte[]>of();
            }
        });
    }

    public static <T> T checked(Supplier<T> work) throws IOException {
        try {
            return work.get();
        } catch (JacksonException e) {
            throw new IOException(e);
        }
    }

    private static final class Checks extends ValueSerializerModifier {
        private static final long serialVersionUID = 1;
        private final transient WrittenMembers written = new WrittenMembers(3);

        @Override
        public ValueSerializer<?> modifySerializer(
                SerializationConfig config, BeanDescription.Supplier bean, ValueSerializer<?> usual) {
            Class<?> type = bean.getBeanClass();
            boolean isObject = usual instanceof BeanSerializerBase || usual instanceof ToEmptyObjectSerializer;
            String loss = written.check(type, isObject ? usual.properties() : null, it -> it.getName(),
                    it -> it.getMember() == null ? null : it.getMember().getMember(),
                    config.findMixInClassFor(type) != null, () -> bean.get().findAnyGetter() != null);
            if (loss != null) {
                return new Refusal(loss);
            }
            return usual instanceof BeanSerializerBase plain && Beans.hasTypeId(type)
                    ? new Jackson3Subtype(plain) : usual;
        }
    }

    /** It fails only when it gets a value, because a field of its type may be null. */
    private static final class Refusal extends ValueSerializer<Object> {
        private final String loss;

        Refusal(String loss) {
            this.loss = loss;
        }

        @Override
        public void serialize(Object value, JsonGenerator out, SerializationContext context) {
            throw new Json.Loss(out.streamWriteContext().pathAsPointer().toString(), value, loss);
        }

        @Override
        public void serializeWithType(
                Object value, JsonGenerator out, SerializationContext context, TypeSerializer id) {
            serialize(value, out, context);
        }
    }
}
