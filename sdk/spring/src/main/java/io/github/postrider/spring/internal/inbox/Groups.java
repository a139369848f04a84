package io.github.postrider.spring.internal.inbox;

import io.github.postrider.spring.EventHandler;
import io.github.postrider.spring.internal.base.GroupSettings;
import io.github.postrider.spring.internal.base.json.Json;
import io.github.postrider.spring.internal.inbox.Handlers.Handler;
import java.util.List;
import java.util.Optional;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;

/** Gives each of the application's consumer groups its handlers. */
public final class Groups implements SmartInitializingSingleton {
    // The first is that of postrider.group, which has no name in a service that only writes, or in a test.
    private final List<Handlers> all;
    private final ConfigurableListableBeanFactory beans;

    public Groups(List<GroupSettings> groups, Json json, ConfigurableListableBeanFactory beans) {
        all = groups.stream().map(settings -> new Handlers(settings, json, beans)).toList();
        this.beans = beans;
    }

    /** Only now do all beans exist, with their proxies. */
    @Override
    public void afterSingletonsInstantiated() {
        beans.getBeanProvider(EventHandler.class).forEach(bean -> topLevel().add(Handler.of(bean)));
        AnnotatedHandlers.find(beans, this::add);
        all.forEach(Handlers::prepare);
    }

    private void add(String group, Handler handler) {
        (group.isEmpty() ? Optional.of(topLevel()) : find(group)).orElseThrow(() -> new IllegalStateException(
                "the handler of " + handler.type() + " names the group " + group + ", which has no topics; set "
                        + "postrider.consumers." + group + ".topics")).add(handler);
    }

    public Handlers topLevel() {
        return all.get(0);
    }

    public Optional<Handlers> find(String group) {
        return all.stream().filter(handlers -> group.equals(handlers.settings.group())).findFirst();
    }

    /** Returns the groups that have a name or a handler. */
    public List<Handlers> inUse() {
        return all.stream().filter(it -> it.settings.group() != null || !it.types().isEmpty()).toList();
    }
}
