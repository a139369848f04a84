package io.github.postrider.spring.internal.decode;

import io.github.postrider.spring.internal.base.json.Jackson3;
import java.io.IOException;
import java.lang.reflect.Type;
import java.util.ArrayList;
import java.util.function.Function;
import tools.jackson.core.JsonParser;
import tools.jackson.databind.DeserializationContext;
import tools.jackson.databind.JavaType;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.ObjectMapper;
import tools.jackson.databind.PropertyName;
import tools.jackson.databind.ValueDeserializer;
import tools.jackson.databind.annotation.JsonDeserialize;
import tools.jackson.databind.deser.bean.BeanDeserializerBase;
import tools.jackson.databind.module.SimpleModule;

/** Asks Jackson 3 what it reads for a type. */
record Jackson3Shapes(Jackson3 jackson, ObjectMapper copy) implements Shapes.Source {
    Jackson3Shapes(Jackson3 jackson) {
        this(jackson, jackson.copy().rebuild().addModule(
                new SimpleModule("postrider-shapes").addDeserializer(Shape.class, new Describer())).build());
    }

    /** Only a deserializer is given a context, so the answer is read from a dummy document. */
    @Override
    public Shape shape(Type declared, String typeId) throws IOException {
        Function<DeserializationContext, Shape> question = it -> shape(it, copy.constructType(declared), typeId);
        return Jackson3.checked(() ->
                copy.readerFor(Shape.class).withoutRootName().withAttribute(Shape.class, question).readValue("0"));
    }

    private Shape shape(DeserializationContext context, JavaType declared, String typeId) {
        JavaType type = declared.isReferenceType() ? declared.getReferencedType() : declared;
        var subtypes = context.findTypeDeserializer(type);
        if (type.isJavaLangObject() || type.isTypeOrSubTypeOf(JsonNode.class)) {
            return Shape.of(Shape.Kind.ANY, type.getRawClass());
        } else if (copy.deserializationConfig().useRootWrapping()) {
            return Shape.of(Shape.Kind.OTHER, type.getRawClass());
        } else if (subtypes != null && typeId == null) {
            return Shape.subtypes(type.getRawClass(), subtypes.getPropertyName());
        }
        JavaType concrete = subtypes == null || typeId.equals(Shape.ITSELF) ? type
                : Shapes.subtype(() -> subtypes.getTypeIdResolver().typeFromId(context, typeId));
        return concrete == null ? Shape.of(Shape.Kind.OTHER, type.getRawClass()) : shape(context, concrete);
    }

    private Shape shape(DeserializationContext context, JavaType type) {
        var reader = context.findContextualValueDeserializer(type, null);
        Class<?> raw = type.getRawClass();
        if (!(reader instanceof BeanDeserializerBase bean) || bean.getValueInstantiator().canCreateUsingDelegate()) {
            return Shape.readBy(reader.getClass(), raw, type.isMapLikeType(),
                    type.isContainerType() ? type.getContentType() : null);
        }
        var properties = new ArrayList<Shape.Property>();
        bean.properties().forEachRemaining(it -> properties.add(Shape.Property.of(it.getName(),
                it.findAliases(context.getConfig()).stream().map(PropertyName::getSimpleName).toList(),
                it.getAnnotation(JsonDeserialize.class) != null ? null : it.getType(), it.getType().getRawClass(),
                it.getMember() == null ? null : it.getMember().getMember(), it::getAnnotation)));
        jackson.copy().writerFor(type); // Checks then sees its serializer.
        var maker = bean.getValueInstantiator();
        var included = copy.serializationConfig().getDefaultPropertyInclusion(raw).getValueInclusion();
        return Shape.bean(new Bean(raw, maker.getValueClass(),
                maker.canCreateUsingDefault() || maker.canCreateFromObjectWith(), jackson.written().of(raw), included),
                properties, bean.isCaseInsensitive());
    }

    private static final class Describer extends ValueDeserializer<Shape> {
        @Override
        @SuppressWarnings("unchecked") // The method shape has set the attribute.
        public Shape deserialize(JsonParser parser, DeserializationContext context) {
            return ((Function<DeserializationContext, Shape>) context.getAttribute(Shape.class)).apply(context);
        }
    }
}
