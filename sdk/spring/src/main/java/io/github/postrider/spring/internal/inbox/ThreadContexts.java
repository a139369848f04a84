package io.github.postrider.spring.internal.inbox;

import io.github.postrider.spring.internal.base.Libraries;
import java.lang.reflect.Method;
import java.util.List;
import java.util.Objects;
import java.util.stream.Stream;
import org.slf4j.MDC;
import org.springframework.context.i18n.LocaleContextHolder;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** Keeps what a handler has set for its thread, such as a user or a locale, from reaching the next event. */
final class ThreadContexts {
    private static final List<Method> OPTIONAL = Stream.of(
            method("org.springframework.security.core.context.SecurityContextHolder", "clearContext"),
            method("org.springframework.web.context.request.RequestContextHolder", "resetRequestAttributes"))
            .filter(Objects::nonNull).toList();

    private ThreadContexts() {}

    static void clear() {
        MDC.clear();
        LocaleContextHolder.resetLocaleContext();
        OPTIONAL.forEach(method -> ReflectionUtils.invokeMethod(method, null));
    }

    private static Method method(String holder, String name) {
        return Libraries.classes(holder).findFirst().map(type -> ClassUtils.getStaticMethod(type, name)).orElse(null);
    }
}
