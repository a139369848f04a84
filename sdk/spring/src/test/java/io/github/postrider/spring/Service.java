package io.github.postrider.spring;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.github.postrider.spring.Servers.Scratch;
import io.github.postrider.spring.internal.backlog.Delivery;
import io.github.postrider.spring.internal.base.Database;
import io.github.postrider.spring.internal.base.GroupOptions;
import io.github.postrider.spring.internal.base.GroupOptions.OnFailure;
import io.github.postrider.spring.internal.base.GroupSettings;
import io.github.postrider.spring.internal.base.InboxSchema;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Stream;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.core.io.ClassPathResource;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.init.ResourceDatabasePopulator;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.TransactionTemplate;
import shop.Listeners;
import shop.Shop;

/** A running application on a real database, which it has to itself. */
public record Service(ConfigurableApplicationContext context, Scratch database) implements AutoCloseable {
    /** The service uses JPA and MyBatis under JPA's transaction manager, or plain JDBC under that of JDBC. */
    public record Stack(Database database, boolean jpa, boolean autoCommit) {}

    @EnableAutoConfiguration
    public static class Plain {}

    /** Runs the action that a test has set, as the handler of the type Scripted. */
    public static class Script {
        public volatile EventHandler.Action<Object> action;

        @Bean
        EventHandler<Object> scripted() {
            return new EventHandler<>("Scripted", Object.class, event -> action.apply(event));
        }
    }

    public static final String WITHOUT_JPA = "spring.autoconfigure.exclude=" + String.join(",",
            "org.springframework.boot.autoconfigure.orm.jpa.HibernateJpaAutoConfiguration",
            "org.springframework.boot.hibernate.autoconfigure.HibernateJpaAutoConfiguration");
    private static final Map<Stack, Service> SHARED = new HashMap<>();

    static {
        Runtime.getRuntime().addShutdownHook(new Thread(() -> SHARED.values().forEach(Service::close)));
    }

    static Stream<Stack> stacks() {
        return Servers.databases().flatMap(database -> Stream.of(true, false).flatMap(jpa ->
                Stream.of(true, false).map(autoCommit -> new Stack(database, jpa, autoCommit))));
    }

    static Stream<Stack> jpaStacks() {
        return stacks().filter(Stack::jpa);
    }

    /** Returns a service with empty tables. Tests share it, because a start takes longer than most of them. */
    static Service shared(Stack stack) {
        Service service = SHARED.computeIfAbsent(stack, key -> start(stack,
                List.of(stack.jpa() ? Shop.class : Listeners.class, Script.class),
                "spring.kafka.listener.auto-startup=false"));
        service.inTransaction(() -> Stream.of("outbox_events", "inbox_events", "inbox_parked", "effects", "accounts")
                .forEach(table -> service.jdbc().update("DELETE FROM " + table)));
        return service;
    }

    static Service shared(Database database) {
        return shared(new Stack(database, false, true));
    }

    static Service start(Stack stack, List<Class<?>> beans, String... properties) {
        Scratch database = Servers.create(stack.database());
        new ResourceDatabasePopulator(new ClassPathResource("db/migration/V1__shop.sql"))
                .execute(database.jdbc().getDataSource());
        var all = new ArrayList<>(List.of("spring.datasource.url=" + database.jdbcUrl(),
                "spring.datasource.hikari.auto-commit=" + stack.autoCommit(), "spring.datasource.hikari.minimum-idle=0",
                "postrider.initialize-schema=always", "postrider.payload-type=bytes"));
        // A test can put a proxy before the database.
        Stream.of(properties).map(it -> it.replace("{database}", database.name())).forEach(all::add);
        try {
            return new Service(run(stack.jpa(), beans, all), database);
        } catch (RuntimeException e) {
            database.close();
            throw e;
        }
    }

    static ConfigurableApplicationContext run(boolean jpa, List<Class<?>> beans, List<String> properties) {
        var builder = new SpringApplicationBuilder(beans.toArray(Class<?>[]::new)).registerShutdownHook(false)
                .logStartupInfo(false).properties("spring.flyway.enabled=false");
        if (!jpa) {
            builder.sources(Plain.class).properties(WITHOUT_JPA, "spring.data.jpa.repositories.enabled=false");
        }
        return builder.properties(properties.toArray(String[]::new)).run();
    }

    public static GroupSettings properties(OnFailure onFailure) {
        return properties("group", onFailure);
    }

    public static GroupSettings properties(String group, OnFailure onFailure) {
        var options = new GroupOptions(Set.of("events"), false, Set.of(), onFailure,
                Duration.ofMinutes(15), Duration.ofMinutes(15), false, null, null, 1, 1, null, null);
        return new GroupSettings("postrider.", group, options, new InboxSchema(null));
    }

    public static Delivery delivery(String id, String type, String payload) {
        var record = new ConsumerRecord<>("events", 0, 0, "key".getBytes(UTF_8), payload.getBytes(UTF_8));
        record.headers().add("event_id", id.getBytes(UTF_8)).add("event_type", type.getBytes(UTF_8));
        return new Delivery(record, "group.replay");
    }

    public <T> T bean(Class<T> type) {
        return context.getBean(type);
    }

    public Outbox outbox() {
        return bean(Outbox.class);
    }

    /** Returns the service's own template, which takes part in its transactions. */
    public JdbcTemplate jdbc() {
        return bean(JdbcTemplate.class);
    }

    public void inTransaction(Runnable work) {
        inTransaction(TransactionDefinition.PROPAGATION_REQUIRED, work);
    }

    void inTransaction(int propagation, Runnable work) {
        var template = new TransactionTemplate(bean(PlatformTransactionManager.class));
        template.setPropagationBehavior(propagation);
        template.executeWithoutResult(status -> work.run());
    }

    void openAccount(String id) {
        jdbc().update("INSERT INTO accounts VALUES (?, 'active', 0)", id);
    }

    /** Returns the first column of what is committed. */
    public List<String> committed(String query) {
        return database.jdbc().queryForList(query, String.class);
    }

    List<String> eventTypes() {
        return committed("SELECT event_type FROM outbox_events ORDER BY id");
    }

    @Override
    public void close() {
        context.close();
        database.close();
    }
}
