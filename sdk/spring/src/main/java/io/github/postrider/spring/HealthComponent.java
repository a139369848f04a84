package io.github.postrider.spring;

import io.github.postrider.spring.internal.base.Libraries;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.LinkedHashMap;
import java.util.Map;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.FactoryBean;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.beans.factory.support.RootBeanDefinition;
import org.springframework.context.annotation.ImportBeanDefinitionRegistrar;
import org.springframework.core.ResolvableType;
import org.springframework.core.type.AnnotationMetadata;

/**
 * Adds the consumer's status to Actuator's health. It is UNKNOWN and never DOWN, because an outage of Kafka must not
 * take the service out of its load balancer. A proxy serves both Boots, whose interfaces are in different packages.
 */
final class HealthComponent<T> implements FactoryBean<T> {
    /** Spring's AOT step can generate code for this definition, but not for one with an instance supplier. */
    static final class Registrar implements ImportBeanDefinitionRegistrar {
        private static final String NAME = "postriderHealthIndicator";

        @Override
        public void registerBeanDefinitions(AnnotationMetadata metadata, BeanDefinitionRegistry registry) {
            if (INDICATOR != null && !registry.containsBeanDefinition(NAME)) {
                var definition = new RootBeanDefinition(HealthComponent.class);
                definition.setTargetType(ResolvableType.forClassWithGenerics(HealthComponent.class, INDICATOR));
                registry.registerBeanDefinition(NAME, definition);
            }
        }
    }

    private static final Class<?> INDICATOR = Libraries.classes(
            "org.springframework.boot.actuate.health.HealthIndicator",
            "org.springframework.boot.health.contributor.HealthIndicator").findFirst().orElse(null);

    private final BeanFactory beans;

    HealthComponent(BeanFactory beans) {
        this.beans = beans;
    }

    @Override
    @SuppressWarnings("unchecked") // The bean's definition has this type.
    public T getObject() {
        return (T) Proxy.newProxyInstance(getClass().getClassLoader(), new Class<?>[] {INDICATOR}, this::call);
    }

    @Override
    public Class<?> getObjectType() {
        return INDICATOR;
    }

    private Object call(Object proxy, Method method, Object[] arguments) throws Throwable {
        if (method.getDeclaringClass() == Object.class) {
            return method.getName().equals("equals") ? proxy == arguments[0] : method.invoke(this, arguments);
        }
        if (method.isDefault()) {
            return InvocationHandler.invokeDefault(proxy, method, arguments);
        }
        var status = beans.getBean(PostriderConsumer.class).status();
        var details = new LinkedHashMap<String, Object>(Map.of("running", status.running()));
        details.put("waiting", status.waiting().size());
        details.put("deleted", status.deleted().size());
        if (status.error() != null) {
            details.put("error", status.error());
        }
        Object builder = method.getReturnType().getMethod(status.error() == null ? "up" : "unknown").invoke(null);
        builder.getClass().getMethod("withDetails", Map.class).invoke(builder, details);
        return builder.getClass().getMethod("build").invoke(builder);
    }
}
