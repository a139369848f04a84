package io.github.postrider.spring;

import com.fasterxml.jackson.annotation.JsonInclude;
import java.io.IOException;
import java.lang.reflect.Member;
import java.lang.reflect.Type;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Function;
import java.util.function.Supplier;
import org.springframework.beans.factory.ListableBeanFactory;
import tools.jackson.core.JacksonException;
import tools.jackson.core.JsonGenerator;
import tools.jackson.core.JsonParser;
import tools.jackson.core.JsonToken;
import tools.jackson.core.json.JsonFactory;
import tools.jackson.databind.BeanDescription;
import tools.jackson.databind.DeserializationContext;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.JavaType;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.MapperFeature;
import tools.jackson.databind.ObjectMapper;
import tools.jackson.databind.PropertyName;
import tools.jackson.databind.SerializationConfig;
import tools.jackson.databind.SerializationContext;
import tools.jackson.databind.ValueDeserializer;
import tools.jackson.databind.ValueSerializer;
import tools.jackson.databind.annotation.JsonDeserialize;
import tools.jackson.databind.deser.bean.BeanDeserializerBase;
import tools.jackson.databind.jsontype.TypeSerializer;
import tools.jackson.databind.module.SimpleModule;
import tools.jackson.databind.ser.ValueSerializerModifier;
import tools.jackson.databind.ser.bean.BeanSerializerBase;
import tools.jackson.databind.ser.std.ToEmptyObjectSerializer;

/** The mapper of Boot 4. Its copy refuses to lose data, sets final fields as Jackson 2 does, and describes types. */
record Jackson3(ObjectMapper mapper, ObjectMapper copy, Checks checks) implements Json.Mapper {
    private static final ObjectMapper PLAIN = new ObjectMapper();

    static Optional<Json.Mapper> find(ListableBeanFactory beans) {
        return Json.bean(beans, ObjectMapper.class, "jacksonJsonMapper",
                it -> it.tokenStreamFactory() instanceof JsonFactory).map(Jackson3::of);
    }

    static Jackson3 of(ObjectMapper mapper) {
        var checks = new Checks();
        var module = new SimpleModule("postrider").setSerializerModifier(checks)
                .addDeserializer(Layout.class, new Describer());
        var copy = mapper.rebuild().enable(MapperFeature.ALLOW_FINAL_FIELDS_AS_MUTATORS).addModule(module).build();
        return new Jackson3(mapper, copy, checks);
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

    /** Only a deserializer is given a context, so the answer is read from a dummy document. */
    @Override
    public Layout layout(Type declared, String typeId) throws IOException {
        Function<DeserializationContext, Layout> question = it -> layout(it, copy.constructType(declared), typeId);
        return checked(() ->
                copy.readerFor(Layout.class).withoutRootName().withAttribute(Layout.class, question).readValue("0"));
    }

    private Layout layout(DeserializationContext context, JavaType declared, String typeId) {
        JavaType type = declared.isReferenceType() ? declared.getReferencedType() : declared;
        var subtypes = context.findTypeDeserializer(type);
        if (type.isJavaLangObject() || type.isTypeOrSubTypeOf(JsonNode.class)) {
            return Layout.of(Layout.Kind.ANY, type.getRawClass());
        } else if (copy.deserializationConfig().useRootWrapping()) {
            return Layout.of(Layout.Kind.OTHER, type.getRawClass());
        } else if (subtypes != null && typeId == null) {
            return Layout.subtypes(type.getRawClass(), subtypes.getPropertyName());
        }
        return layout(context, subtypes == null || typeId.equals(Layout.ITSELF) ? type
                : subtypes.getTypeIdResolver().typeFromId(context, typeId));
    }

    private Layout layout(DeserializationContext context, JavaType type) {
        var reader = context.findContextualValueDeserializer(type, null);
        if (type.isContainerType() && reader.getClass().getName().startsWith("tools.jackson.")) {
            return Layout.container(type.getRawClass(), type.isMapLikeType(), type.getContentType());
        }
        Class<?> raw = type.getRawClass();
        if (!(reader instanceof BeanDeserializerBase bean) || bean.getValueInstantiator().canCreateUsingDelegate()) {
            return Layout.readBy(reader.getClass(), raw);
        }
        var properties = new ArrayList<Layout.Property>();
        bean.properties().forEachRemaining(it -> properties.add(Layout.Property.of(it.getName(),
                it.findAliases(context.getConfig()).stream().map(PropertyName::getSimpleName).toList(),
                it.getAnnotation(JsonDeserialize.class) != null ? null : it.getType(), it.getType().getRawClass(),
                it.getMember() == null ? null : it.getMember().getMember(), it::getAnnotation)));
        copy.writerFor(type); // Checks then sees its serializer.
        var maker = bean.getValueInstantiator();
        var included = mapper.serializationConfig().getDefaultPropertyInclusion(raw).getValueInclusion();
        return Layout.bean(new Bean(raw, maker.getValueClass(),
                maker.canCreateUsingDefault() || maker.canCreateFromObjectWith(), checks.written.get(raw),
                included == JsonInclude.Include.NON_DEFAULT), properties, bean.isCaseInsensitive());
    }

    private static <T> T checked(Supplier<T> work) throws IOException {
        try {
            return work.get();
        } catch (JacksonException e) {
            throw new IOException(e);
        }
    }

    private static final class Describer extends ValueDeserializer<Layout> {
        @Override
        @SuppressWarnings("unchecked") // The method layout has set the attribute.
        public Layout deserialize(JsonParser parser, DeserializationContext context) {
            return ((Function<DeserializationContext, Layout>) context.getAttribute(Layout.class)).apply(context);
        }
    }

    static final class Checks extends ValueSerializerModifier {
        private static final long serialVersionUID = 1;
        private final transient Map<Class<?>, Map<String, Member>> written = new ConcurrentHashMap<>();

        @Override
        public ValueSerializer<?> modifySerializer(
                SerializationConfig config, BeanDescription.Supplier bean, ValueSerializer<?> usual) {
            Class<?> type = bean.getBeanClass();
            boolean hasMixIn = config.findMixInClassFor(type) != null;
            String loss = hasMixIn ? null : OtherJackson.annotation(type, 3, false);
            if (usual instanceof BeanSerializerBase || usual instanceof ToEmptyObjectSerializer) {
                var members = new LinkedHashMap<String, Member>();
                usual.properties().forEachRemaining(it ->
                        members.put(it.getName(), it.getMember() == null ? null : it.getMember().getMember()));
                members.values().removeIf(Objects::isNull);
                written.put(type, members);
                loss = loss != null ? loss
                        : Beans.loss(type, members.values(), hasMixIn || bean.get().findAnyGetter() != null);
            }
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
