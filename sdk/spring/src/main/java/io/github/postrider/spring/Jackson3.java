package io.github.postrider.spring;

import java.io.IOException;
import java.lang.reflect.Type;
import java.util.Optional;
import org.springframework.beans.factory.ListableBeanFactory;
import tools.jackson.core.JacksonException;
import tools.jackson.core.json.JsonFactory;
import tools.jackson.databind.DeserializationFeature;
import tools.jackson.databind.ObjectMapper;

/** The mapper of Boot 4. */
record Jackson3(ObjectMapper mapper) implements Json.Mapper {
    static Optional<Json.Mapper> find(ListableBeanFactory beans) {
        return Json.bean(beans, ObjectMapper.class, "jacksonJsonMapper",
                it -> it.tokenStreamFactory() instanceof JsonFactory).map(Jackson3::new);
    }

    @Override
    public byte[] write(Object value) throws IOException {
        try {
            return mapper.writeValueAsBytes(value);
        } catch (JacksonException e) {
            throw new IOException(e);
        }
    }

    @Override
    public Object read(byte[] json, Type type) throws IOException {
        try {
            return mapper.readerFor(mapper.constructType(type))
                    .with(DeserializationFeature.FAIL_ON_TRAILING_TOKENS)
                    .without(DeserializationFeature.ACCEPT_FLOAT_AS_INT)
                    .readValue(json);
        } catch (JacksonException e) {
            throw new IOException(e);
        }
    }

    @Override
    public String foreignNodes() {
        return "com.fasterxml.jackson.databind.node.";
    }
}
