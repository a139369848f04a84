package io.github.postrider.spring;

import io.github.postrider.spring.internal.base.GroupOptions;
import io.github.postrider.spring.internal.base.GroupSettings;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import org.springframework.boot.context.properties.bind.BindContext;
import org.springframework.boot.context.properties.bind.BindHandler;
import org.springframework.boot.context.properties.bind.Bindable;
import org.springframework.boot.context.properties.bind.BindableRuntimeHintsRegistrar;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.context.properties.bind.PropertySourcesPlaceholdersResolver;
import org.springframework.boot.context.properties.bind.handler.NoUnboundElementsBindHandler;
import org.springframework.boot.context.properties.source.ConfigurationPropertyName;
import org.springframework.boot.context.properties.source.ConfigurationPropertySources;
import org.springframework.boot.context.properties.source.UnboundElementsSourceFilter;
import org.springframework.context.support.PropertySourcesPlaceholderConfigurer;
import org.springframework.core.convert.ConverterNotFoundException;
import org.springframework.core.env.ConfigurableEnvironment;

/** What postrider.* says. Two records share that prefix, so Boot could not tell by itself which names are unknown. */
record Settings(PostriderProperties properties, List<GroupSettings> groups) {
    static final class Hints extends BindableRuntimeHintsRegistrar {
        Hints() {
            super(PostriderProperties.class, GroupOptions.class);
        }
    }

    private static final String PREFIX = "postrider";

    /** It reads the same sources as Boot does for any other properties. */
    static Settings of(ConfigurableEnvironment environment, PropertySourcesPlaceholderConfigurer placeholders) {
        var sources = placeholders == null ? environment.getPropertySources()
                : placeholders.getAppliedPropertySources();
        return of(new Binder(ConfigurationPropertySources.from(sources),
                new PropertySourcesPlaceholdersResolver(sources)));
    }

    static Settings of(Binder binder) {
        var handler = new Handler();
        handler.top = binder.bindOrCreate(PREFIX, Bindable.of(GroupOptions.class), handler);
        var properties = binder.bindOrCreate(PREFIX, Bindable.of(PostriderProperties.class), handler);
        return new Settings(properties, properties.groups(handler.top));
    }

    private static final class Handler extends NoUnboundElementsBindHandler {
        private final Set<ConfigurationPropertyName> bound = new HashSet<>();
        private GroupOptions top;

        Handler() {
            super(BindHandler.DEFAULT, new UnboundElementsSourceFilter());
        }

        @Override
        public Object onSuccess(ConfigurationPropertyName name, Bindable<?> to, BindContext context, Object result) {
            bound.add(name);
            return super.onSuccess(name, to, context, top != null && result instanceof GroupOptions own
                    ? own.inheriting(top, option -> bound.contains(name.append(option))) : result);
        }

        /** A plain value, such as the relay's POSTRIDER_CONSUMERS_GROUPS, is no group. */
        @Override
        public Object onFailure(ConfigurationPropertyName name, Bindable<?> to, BindContext context, Exception error)
                throws Exception {
            if (!(error instanceof ConverterNotFoundException) || !to.getType().toClass().isRecord()) {
                return super.onFailure(name, to, context, error);
            }
            return context.getDepth() > 0 ? null : new Binder().bindOrCreate(PREFIX, to);
        }

        /** Only after the second record is it known which names neither has. */
        @Override
        public void onFinish(ConfigurationPropertyName name, Bindable<?> to, BindContext context, Object result)
                throws Exception {
            if (top != null) {
                super.onFinish(name, to, context, result);
            }
        }
    }
}
