package io.github.postrider.spring.internal.decode;

import io.github.postrider.spring.internal.base.Failure;
import jakarta.validation.ConstraintViolationException;
import jakarta.validation.Validator;
import java.util.function.Consumer;
import org.springframework.beans.factory.BeanFactory;

/** Checks a payload's constraints with the service's validator, if it has one. */
public final class BeanValidation {
    private BeanValidation() {}

    public static Consumer<Reader.Payload> of(BeanFactory beans) {
        var validators = beans.getBeanProvider(Validator.class);
        Validator validator = validators.getIfUnique(() -> validators.orderedStream().findFirst().orElse(null));
        return payload -> {
            var violations = validator == null ? null : validator.validate(payload.value());
            if (violations != null && !violations.isEmpty()) {
                // A message can quote the value, and a deeper path can have a map's keys.
                throw payload.isSecret() ? Failure.undecodable("the payload is invalid at "
                        + violations.iterator().next().getPropertyPath().iterator().next().getName())
                        : new Failure(Failure.Kind.UNDECODABLE, "the payload is invalid",
                                new ConstraintViolationException(violations));
            }
        };
    }
}
