package io.github.postrider.spring.internal.inbox;

import io.github.postrider.spring.EventHandler.Event;
import io.github.postrider.spring.PostriderHandler;
import io.github.postrider.spring.internal.base.Nullability;
import io.github.postrider.spring.internal.inbox.Handlers.Handler;
import java.lang.reflect.AnnotatedParameterizedType;
import java.lang.reflect.AnnotatedType;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.lang.reflect.ParameterizedType;
import java.lang.reflect.Type;
import java.lang.reflect.UndeclaredThrowableException;
import java.util.function.BiConsumer;
import org.springframework.aop.framework.autoproxy.AutoProxyUtils;
import org.springframework.aop.scope.ScopedProxyUtils;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.CannotLoadBeanClassException;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.beans.factory.config.EmbeddedValueResolver;
import org.springframework.core.GenericTypeResolver;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.MethodIntrospector.MetadataLookup;
import org.springframework.core.MethodParameter;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.util.Assert;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** Finds the methods with {@link PostriderHandler}, and refuses those that could never work. */
public final class AnnotatedHandlers {
    private AnnotatedHandlers() {}

    /** It looks at types, so that it finds lazy beans too, and creates only those that have a handler. */
    static void find(ConfigurableListableBeanFactory beans, BiConsumer<String, Handler> addToGroup) {
        var values = new EmbeddedValueResolver(beans);
        for (String name : beans.getBeanNamesForType(Object.class)) {
            Class<?> type = ScopedProxyUtils.isScopedTarget(name) ? null : targetClass(beans, name);
            if (type == null || type.getName().startsWith("org.springframework.")) {
                continue;
            }
            MetadataLookup<PostriderHandler> lookup =
                    method -> AnnotatedElementUtils.findMergedAnnotation(method, PostriderHandler.class);
            try {
                MethodIntrospector.selectMethods(type, lookup).forEach((method, annotation) -> {
                    String eventType = values.resolveStringValue(annotation.value());
                    addToGroup.accept(values.resolveStringValue(annotation.group()),
                            handler(eventType, beans.getBean(name), type, method, beans));
                });
            } catch (IllegalStateException e) {
                // A library's bean may have methods whose optional dependencies are missing.
                if (!(e.getCause() instanceof NoClassDefFoundError)) {
                    throw e;
                }
            }
        }
    }

    public static Class<?> targetClass(ConfigurableListableBeanFactory beans, String name) {
        String scoped = ScopedProxyUtils.getTargetBeanName(name);
        try {
            Class<?> type = AutoProxyUtils.determineTargetClass(beans, beans.containsBean(scoped) ? scoped : name);
            return type == null ? null : ClassUtils.getUserClass(type);
        } catch (CannotLoadBeanClassException e) {
            return null; // Spring tolerates a lazy bean whose class is missing.
        }
    }

    private static Handler handler(
            String eventType, Object bean, Class<?> type, Method method, ConfigurableListableBeanFactory beans) {
        String name = type.getName() + "." + method.getName();
        check(name, bean, method);
        TransactionDefinition asked = HandlerTransaction.of(name, type, method, beans);
        Type parameter = GenericTypeResolver.resolveType(method.getGenericParameterTypes()[0], type);
        boolean wantsEvent = parameter instanceof ParameterizedType generic && generic.getRawType() == Event.class;
        Type payload = wantsEvent ? ((ParameterizedType) parameter).getActualTypeArguments()[0] : parameter;
        Assert.state(payload != Event.class, () -> name + " must name the payload's type, as in Event<OrderCreated>");
        Assert.state(payload != String.class, () -> name + " takes a String, but payloads are decoded from JSON; "
                + "take a record, or a byte[] for the value as it is");
        AnnotatedType annotated = method.getAnnotatedParameterTypes()[0];
        boolean nullable = wantsEvent && annotated instanceof AnnotatedParameterizedType generic
                ? Nullability.isMarked(generic.getAnnotatedActualTypeArguments()[0])
                : Nullability.isMarked(annotated) || new MethodParameter(method, 0).isOptional();

        // The call goes through the bean's proxy, so that its aspects apply.
        Method invocable = AopUtils.selectInvocableMethod(method, bean.getClass());
        ReflectionUtils.makeAccessible(invocable);
        return Handler.of(eventType, payload, nullable, asked, HandlerTransaction.limited(event -> {
            try {
                invocable.invoke(bean, wantsEvent ? event : event.payload());
            } catch (InvocationTargetException e) {
                if (e.getCause() instanceof Error error) {
                    throw error;
                }
                throw e.getCause() instanceof Exception cause ? cause : new UndeclaredThrowableException(e.getCause());
            }
        }, asked.getTimeout()));
    }

    private static void check(String name, Object bean, Method method) {
        Assert.state(method.getParameterCount() == 1 && method.getReturnType() == void.class,
                () -> name + " must return void, and take only the payload or an Event of it");
        Assert.state(!AopUtils.isCglibProxy(bean) || (method.getModifiers() & (Modifier.FINAL | Modifier.PRIVATE)) == 0,
                () -> name + " cannot be called through its bean's proxy; make it neither private nor final");
    }
}
