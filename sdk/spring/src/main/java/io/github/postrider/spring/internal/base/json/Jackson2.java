package io.github.postrider.spring.internal.base.json;

import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.JsonToken;
import com.fasterxml.jackson.databind.BeanDescription;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JsonMappingException;
import com.fasterxml.jackson.databind.JsonSerializer;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.SerializationConfig;
import com.fasterxml.jackson.databind.SerializationFeature;
import com.fasterxml.jackson.databind.SerializerProvider;
import com.fasterxml.jackson.databind.jsontype.TypeSerializer;
import com.fasterxml.jackson.databind.module.SimpleModule;
import com.fasterxml.jackson.databind.ser.BeanSerializerModifier;
import com.fasterxml.jackson.databind.ser.std.BeanSerializerBase;
import com.fasterxml.jackson.databind.ser.std.ToEmptyObjectSerializer;
import java.io.IOException;
import java.lang.reflect.Type;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Optional;
import org.springframework.beans.factory.ListableBeanFactory;

/** The mapper of Boot 3. Its copy refuses to lose data. */
public record Jackson2(ObjectMapper mapper, ObjectMapper copy, WrittenMembers written) implements Json.Mapper {
    private static final ObjectMapper PLAIN = new ObjectMapper();

    static Optional<Json.Mapper> find(ListableBeanFactory beans) {
        // The mappers for XML and YAML are subclasses.
        return Json.bean(beans, ObjectMapper.class, "objectMapper",
                it -> "JSON".equals(it.getFactory().getFormatName())).map(Jackson2::of);
    }

    static Jackson2 of(ObjectMapper mapper) {
        var checks = new Checks();
        // The method copy refuses a subclass that does not override it.
        return new Jackson2(mapper, new Copy(mapper).disable(SerializationFeature.FAIL_ON_EMPTY_BEANS)
                .registerModule(new SimpleModule("postrider").setSerializerModifier(checks)), checks.written);
    }

    static Object leading(String text) throws IOException {
        return PLAIN.readerFor(Object.class).without(DeserializationFeature.FAIL_ON_TRAILING_TOKENS).readValue(text);
    }

    @Override
    public String foreignAnnotation(Class<?> type) {
        return mapper.findMixInClassFor(type) != null ? null : OtherJackson.annotation(type, 2, true);
    }

    @Override
    public byte[] write(Object value) throws IOException {
        return copy.writeValueAsBytes(value);
    }

    @Override
    public Object read(byte[] json, Type type, boolean allowsAbsent) throws IOException {
        var reader = mapper.readerFor(mapper.constructType(type))
                .with(DeserializationFeature.FAIL_ON_TRAILING_TOKENS)
                .withoutFeatures(DeserializationFeature.ACCEPT_FLOAT_AS_INT,
                        DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES,
                        DeserializationFeature.FAIL_ON_IGNORED_PROPERTIES);
        return (allowsAbsent ? reader.without(DeserializationFeature.FAIL_ON_NULL_FOR_PRIMITIVES) : reader)
                .readValue(json);
    }

    @Override
    public String failedField(IOException error) {
        return error instanceof JsonMappingException e && !e.getPath().isEmpty()
                ? e.getPath().get(0).getFieldName() : null;
    }

    @Override
    public Object tree(byte[] json) throws IOException {
        return PLAIN.readerFor(Object.class).with(DeserializationFeature.FAIL_ON_TRAILING_TOKENS).readValue(json);
    }

    @Override
    public Object exactTree(byte[] json) throws IOException {
        return PLAIN.readerFor(Object.class).with(DeserializationFeature.FAIL_ON_TRAILING_TOKENS)
                .with(DeserializationFeature.USE_BIG_DECIMAL_FOR_FLOATS).readValue(json);
    }

    @Override
    public Map<String, byte[]> members(byte[] json) throws IOException {
        var members = new LinkedHashMap<String, byte[]>();
        try (var parser = PLAIN.createParser(json)) {
            boolean isObject = parser.nextToken() == JsonToken.START_OBJECT;
            for (String name; isObject && (name = parser.nextFieldName()) != null; ) {
                parser.nextToken();
                int start = (int) parser.currentTokenLocation().getByteOffset();
                parser.skipChildren().finishToken();
                members.put(name, Arrays.copyOfRange(json, start, (int) parser.currentLocation().getByteOffset()));
            }
            return parser.nextToken() == null ? members : Map.of();
        }
    }

    private static final class Copy extends ObjectMapper {
        private static final long serialVersionUID = 1;

        Copy(ObjectMapper original) {
            super(original);
        }
    }

    private static final class Checks extends BeanSerializerModifier {
        private static final long serialVersionUID = 1;
        private final transient WrittenMembers written = new WrittenMembers(2);

        @Override
        public JsonSerializer<?> modifySerializer(
                SerializationConfig config, BeanDescription bean, JsonSerializer<?> usual) {
            Class<?> type = bean.getBeanClass();
            boolean isObject = usual instanceof BeanSerializerBase || usual instanceof ToEmptyObjectSerializer;
            String loss = written.check(type, isObject ? usual.properties() : null, it -> it.getName(),
                    it -> it.getMember() == null ? null : it.getMember().getMember(),
                    config.findMixInClassFor(type) != null, () -> bean.findAnyGetter() != null);
            if (loss != null) {
                return new Refusal(loss);
            }
            return usual instanceof BeanSerializerBase plain && Beans.hasTypeId(type)
                    ? new Jackson2Subtype(plain) : usual;
        }
    }

    /** It fails only when it gets a value, because a field of its type may be null. */
    private static final class Refusal extends JsonSerializer<Object> {
        private final String loss;

        Refusal(String loss) {
            this.loss = loss;
        }

        @Override
        public void serialize(Object value, JsonGenerator out, SerializerProvider provider) {
            throw new Json.Loss(out.getOutputContext().pathAsPointer().toString(), value, loss);
        }

        @Override
        public void serializeWithType(Object value, JsonGenerator out, SerializerProvider provider, TypeSerializer id) {
            serialize(value, out, provider);
        }
    }
}
