package io.github.postrider.spring;

import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.lang.reflect.Type;
import java.util.Optional;
import org.springframework.beans.factory.ListableBeanFactory;

/** The mapper of Boot 3. */
record Jackson2(ObjectMapper mapper) implements Json.Mapper {
    static Optional<Json.Mapper> find(ListableBeanFactory beans) {
        // The mappers for XML and YAML are subclasses.
        return Json.bean(beans, ObjectMapper.class, "objectMapper",
                it -> "JSON".equals(it.getFactory().getFormatName())).map(Jackson2::new);
    }

    @Override
    public byte[] write(Object value) throws IOException {
        return mapper.writeValueAsBytes(value);
    }

    @Override
    public Object read(byte[] json, Type type) throws IOException {
        return mapper.readerFor(mapper.constructType(type))
                .with(DeserializationFeature.FAIL_ON_TRAILING_TOKENS)
                .without(DeserializationFeature.ACCEPT_FLOAT_AS_INT)
                .readValue(json);
    }

    @Override
    public String foreignNodes() {
        return "tools.jackson.databind.node.";
    }
}
