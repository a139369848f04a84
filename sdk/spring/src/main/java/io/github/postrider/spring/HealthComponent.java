package io.github.postrider.spring;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.support.BeanDefinitionRegistry;
import org.springframework.beans.factory.support.RootBeanDefinition;
import org.springframework.context.annotation.ImportBeanDefinitionRegistrar;
import org.springframework.core.type.AnnotationMetadata;
import org.springframework.util.ClassUtils;

/**
 * Adds the consumer's status to Actuator's health. It is UNKNOWN and never DOWN, because an outage of Kafka must not
 * take the service out of its load balancer. A proxy serves both Boots, whose interfaces are in different packages.
 */
record HealthComponent(BeanFactory beans) implements ImportBeanDefinitionRegistrar {
    private static final List<String> INDICATORS = List.of("org.springframework.boot.actuate.health.HealthIndicator",
            "org.springframework.boot.health.contributor.HealthIndicator");

    @Override
    public void registerBeanDefinitions(AnnotationMetadata metadata, BeanDefinitionRegistry registry) {
        ClassLoader loader = getClass().getClassLoader();
        for (String name : INDICATORS) {
            if (ClassUtils.isPresent(name, loader) && !registry.containsBeanDefinition("postriderHealthIndicator")) {
                Class<?> type = ClassUtils.resolveClassName(name, loader);
                var definition = new RootBeanDefinition(type);
                definition.setInstanceSupplier(() -> Proxy.newProxyInstance(loader, new Class<?>[] {type}, this::call));
                registry.registerBeanDefinition("postriderHealthIndicator", definition);
            }
        }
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
