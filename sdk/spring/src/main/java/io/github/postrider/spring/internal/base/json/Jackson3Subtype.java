package io.github.postrider.spring.internal.base.json;

import com.fasterxml.jackson.annotation.JsonTypeInfo;
import tools.jackson.core.JsonGenerator;
import tools.jackson.databind.BeanProperty;
import tools.jackson.databind.SerializationContext;
import tools.jackson.databind.ValueSerializer;
import tools.jackson.databind.jsontype.TypeSerializer;
import tools.jackson.databind.ser.bean.BeanSerializerBase;
import tools.jackson.databind.util.NameTransformer;

/** Writes a subtype's id also in a generic field or a map, where Jackson leaves it out although it needs it to read. */
final class Jackson3Subtype extends ValueSerializer<Object> {
    private final BeanSerializerBase bean;

    Jackson3Subtype(BeanSerializerBase bean) {
        this.bean = bean;
    }

    @Override
    public void serialize(Object value, JsonGenerator out, SerializationContext context) {
        TypeSerializer id = context.findTypeSerializer(context.constructType(value.getClass()));
        if (id == null) {
            bean.serialize(value, out, context);
        } else {
            bean.serializeWithType(value, out, context, id);
        }
    }

    @Override
    public void serializeWithType(Object value, JsonGenerator out, SerializationContext context, TypeSerializer id) {
        bean.serializeWithType(value, out, context, id);
    }

    @Override
    public ValueSerializer<?> createContextual(SerializationContext context, BeanProperty property) {
        ValueSerializer<?> usual = bean.createContextual(context, property);
        boolean decides = property != null && property.getAnnotation(JsonTypeInfo.class) != null;
        return !decides && usual instanceof BeanSerializerBase plain ? new Jackson3Subtype(plain) : usual;
    }

    @Override
    public void resolve(SerializationContext context) {
        bean.resolve(context);
    }

    @Override
    public ValueSerializer<Object> unwrappingSerializer(NameTransformer names) {
        return bean.unwrappingSerializer(names);
    }

    @Override
    public boolean usesObjectId() {
        return bean.usesObjectId();
    }
}
