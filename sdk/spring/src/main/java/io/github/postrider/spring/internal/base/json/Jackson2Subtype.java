package io.github.postrider.spring.internal.base.json;

import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.databind.BeanProperty;
import com.fasterxml.jackson.databind.JsonMappingException;
import com.fasterxml.jackson.databind.JsonSerializer;
import com.fasterxml.jackson.databind.SerializerProvider;
import com.fasterxml.jackson.databind.jsontype.TypeSerializer;
import com.fasterxml.jackson.databind.ser.ContextualSerializer;
import com.fasterxml.jackson.databind.ser.ResolvableSerializer;
import com.fasterxml.jackson.databind.ser.std.BeanSerializerBase;
import com.fasterxml.jackson.databind.util.NameTransformer;
import java.io.IOException;

/** Writes a subtype's id also in a generic field or a map, where Jackson leaves it out although it needs it to read. */
final class Jackson2Subtype extends JsonSerializer<Object> implements ContextualSerializer, ResolvableSerializer {
    private final BeanSerializerBase bean;

    Jackson2Subtype(BeanSerializerBase bean) {
        this.bean = bean;
    }

    @Override
    public void serialize(Object value, JsonGenerator out, SerializerProvider provider) throws IOException {
        TypeSerializer id = provider.findTypeSerializer(provider.constructType(value.getClass()));
        if (id == null) {
            bean.serialize(value, out, provider);
        } else {
            bean.serializeWithType(value, out, provider, id);
        }
    }

    @Override
    public void serializeWithType(Object value, JsonGenerator out, SerializerProvider provider, TypeSerializer id)
            throws IOException {
        bean.serializeWithType(value, out, provider, id);
    }

    @Override
    public JsonSerializer<?> createContextual(SerializerProvider provider, BeanProperty property)
            throws JsonMappingException {
        JsonSerializer<?> usual = bean.createContextual(provider, property);
        boolean decides = property != null && property.getAnnotation(JsonTypeInfo.class) != null;
        return !decides && usual instanceof BeanSerializerBase plain ? new Jackson2Subtype(plain) : usual;
    }

    @Override
    public void resolve(SerializerProvider provider) throws JsonMappingException {
        bean.resolve(provider);
    }

    @Override
    public JsonSerializer<Object> unwrappingSerializer(NameTransformer names) {
        return bean.unwrappingSerializer(names);
    }

    @Override
    public boolean usesObjectId() {
        return bean.usesObjectId();
    }
}
