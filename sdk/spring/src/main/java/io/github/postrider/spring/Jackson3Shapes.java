package io.github.postrider.spring;

import com.fasterxml.jackson.annotation.JsonInclude;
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
                new SimpleModule("postrider-shapes").addDeserializer(Layout.class, new Describer())).build());
    }

    /** Only a deserializer is given a context, so the answer is read from a dummy document. */
    @Override
    public Layout layout(Type declared, String typeId) throws IOException {
        Function<DeserializationContext, Layout> question = it -> layout(it, copy.constructType(declared), typeId);
        return Jackson3.checked(() ->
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
        jackson.copy().writerFor(type); // Checks then sees its serializer.
        var maker = bean.getValueInstantiator();
        var included = copy.serializationConfig().getDefaultPropertyInclusion(raw).getValueInclusion();
        return Layout.bean(new Bean(raw, maker.getValueClass(),
                maker.canCreateUsingDefault() || maker.canCreateFromObjectWith(), jackson.checks().written.get(raw),
                included == JsonInclude.Include.NON_DEFAULT), properties, bean.isCaseInsensitive());
    }

    private static final class Describer extends ValueDeserializer<Layout> {
        @Override
        @SuppressWarnings("unchecked") // The method layout has set the attribute.
        public Layout deserialize(JsonParser parser, DeserializationContext context) {
            return ((Function<DeserializationContext, Layout>) context.getAttribute(Layout.class)).apply(context);
        }
    }
}
