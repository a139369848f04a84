package io.github.postrider.spring.internal.decode;

import com.fasterxml.jackson.databind.DeserializationContext;
import com.fasterxml.jackson.databind.JavaType;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.PropertyName;
import com.fasterxml.jackson.databind.annotation.JsonDeserialize;
import com.fasterxml.jackson.databind.deser.BeanDeserializerBase;
import com.fasterxml.jackson.databind.deser.DefaultDeserializationContext;
import io.github.postrider.spring.internal.base.json.Jackson2;
import java.io.IOException;
import java.lang.reflect.Type;
import java.util.ArrayList;

/** Asks Jackson 2 what it reads for a type. */
record Jackson2Shapes(Jackson2 jackson) implements Shapes.Source {
    @Override
    public Shape shape(Type declared, String typeId) throws IOException {
        var config = jackson.mapper().getDeserializationConfig();
        var context = ((DefaultDeserializationContext) jackson.mapper().getDeserializationContext())
                .createDummyInstance(config);
        JavaType type = jackson.mapper().constructType(declared);
        type = type.isReferenceType() ? type.getReferencedType() : type;
        var subtypes = context.getFactory().findTypeDeserializer(config, type);
        if (type.isJavaLangObject() || type.isTypeOrSubTypeOf(JsonNode.class)) {
            return Shape.of(Shape.Kind.ANY, type.getRawClass());
        } else if (config.useRootWrapping()) {
            return Shape.of(Shape.Kind.OTHER, type.getRawClass());
        } else if (subtypes != null && typeId == null) {
            return Shape.subtypes(type.getRawClass(), subtypes.getPropertyName());
        }
        JavaType concrete = subtypes == null || typeId.equals(Shape.ITSELF) ? type
                : Shapes.subtype(() -> subtypes.getTypeIdResolver().typeFromId(context, typeId));
        return concrete == null ? Shape.of(Shape.Kind.OTHER, type.getRawClass()) : shape(context, concrete);
    }

    private Shape shape(DeserializationContext context, JavaType type) throws IOException {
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
        var included = jackson.mapper().getSerializationConfig().getDefaultPropertyInclusion(raw).getValueInclusion();
        return Shape.bean(new Bean(raw, maker.getValueClass(),
                maker.canCreateUsingDefault() || maker.canCreateFromObjectWith(), jackson.written().of(raw), included),
                properties, bean.isCaseInsensitive());
    }
}
