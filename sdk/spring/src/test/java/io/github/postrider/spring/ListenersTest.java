package io.github.postrider.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRES_NEW;

import io.github.postrider.spring.Service.Script;
import io.github.postrider.spring.Service.Stack;
import io.github.postrider.spring.internal.base.Database;
import java.lang.reflect.Method;
import java.util.List;
import java.util.concurrent.Executor;
import java.util.function.Consumer;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.annotation.AutowiredAnnotationBeanPostProcessor;
import org.springframework.beans.factory.annotation.Qualifier;
import org.springframework.beans.factory.annotation.QualifierAnnotationAutowireCandidateResolver;
import org.springframework.beans.factory.support.DefaultListableBeanFactory;
import org.springframework.beans.factory.support.RootBeanDefinition;
import org.springframework.context.event.EventListener;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.AsyncAnnotationBeanPostProcessor;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.event.TransactionPhase;
import org.springframework.transaction.event.TransactionalEventListener;
import org.springframework.transaction.support.TransactionTemplate;
import shop.Shop;

/** Listeners that would lose an event, and their nearest neighbours. */
class ListenersTest {
    record Placed(String id) {}

    record Chained(Runnable action) {}

    record Unrelated() {}

    record Forwarded() {}

    interface Publisher {
        void publish();
    }

    static class Writer implements Publisher {
        @Autowired(required = false) Outbox outbox;

        @Override
        public void publish() {
            outbox.write("Order", "1", "Placed", null);
        }

        @Transactional
        public void joining() {
            publish();
        }

        @Transactional(propagation = Propagation.REQUIRES_NEW)
        public void apart() {
            publish();
        }

        public void nothing() {}
    }

    /** The name of each listener says whether the start refuses it. */
    static class AfterCommit {
        Outbox outbox;
        Writer writer;
        @Autowired List<Publisher> publishers;
        AfterCommit self;
        TransactionTemplate template;
        Executor runner;

        @TransactionalEventListener
        void refusedDirect(Placed event) {
            outbox.write("Order", event.id(), "Placed", event);
        }

        @TransactionalEventListener(phase = TransactionPhase.AFTER_COMPLETION)
        void refusedCancel(Placed event) {
            outbox.cancel(event.id());
        }

        @TransactionalEventListener
        void refusedHelper(Placed event) {
            helper(event);
        }

        @TransactionalEventListener
        void refusedLambda(Placed event) {
            List.of(event).forEach(each -> helper(each));
        }

        @TransactionalEventListener
        void refusedBeans(Placed event) {
            publishers.forEach(Publisher::publish);
        }

        @TransactionalEventListener
        void refusedWithoutItsProxy(Placed event) {
            allowedOwnTransaction(event);
        }

        @TransactionalEventListener
        void allowedThroughItsProxy(Placed event) {
            self.allowedOwnTransaction(event);
        }

        @Async
        @EventListener
        void refusedInAnotherThread(Placed event) {
            helper(event);
        }

        @Async
        @EventListener
        void allowedInAnotherThreadsTransaction(Placed event) {
            writer.joining();
        }

        @EventListener
        void allowedAtOnce(Placed event) {
            helper(event);
        }

        @TransactionalEventListener
        void refusedJoining(Placed event) {
            writer.joining();
        }

        @Async
        @TransactionalEventListener
        void refusedAsync(Placed event) {
            helper(event);
        }

        @Async
        @TransactionalEventListener
        void allowedAsyncJoining(Placed event) {
            writer.joining();
        }

        @Transactional(propagation = Propagation.REQUIRES_NEW)
        @TransactionalEventListener
        void allowedOwnTransaction(Placed event) {
            helper(event);
        }

        @TransactionalEventListener
        void allowedBeansTransaction(Placed event) {
            writer.apart();
        }

        @TransactionalEventListener
        void allowedTemplate(Placed event) {
            template.executeWithoutResult(status -> helper(event));
        }

        @TransactionalEventListener
        void allowedRunner(Placed event) {
            runner.execute(() -> helper(event));
        }

        @TransactionalEventListener
        void allowedOtherWork(Placed event) {
            writer.nothing();
            allowedOtherWork(event);
        }

        private void helper(Placed event) {
            outbox.write("Order", event.id(), "Placed", event);
        }
    }

    static class Silent implements Publisher {
        @Override
        public void publish() {}
    }

    static class WithTheOtherBean {
        @Autowired @Qualifier("Silent") Publisher publisher;

        @TransactionalEventListener
        void allowedOtherImplementation(Placed event) {
            publisher.publish();
        }
    }

    static class Losing extends Writer {
        @TransactionalEventListener
        void on(Placed event) {
            publish();
        }
    }

    static class BeforeCommit {
        @Autowired Publisher publisher;

        @TransactionalEventListener(phase = TransactionPhase.BEFORE_COMMIT, condition = "#event.id() != 'other'")
        void on(Placed event) {
            publisher.publish();
        }

        @TransactionalEventListener(phase = TransactionPhase.BEFORE_COMMIT)
        void on(Chained event) {
            event.action().run();
        }

        @TransactionalEventListener(phase = TransactionPhase.BEFORE_COMMIT)
        void on(Unrelated event) {}

        @TransactionalEventListener(phase = TransactionPhase.BEFORE_COMMIT)
        Placed on(Forwarded event) {
            return new Placed("1");
        }
    }

    static Stream<Method> listeners() {
        return Stream.of(AfterCommit.class, WithTheOtherBean.class).flatMap(it -> Stream.of(it.getDeclaredMethods()))
                .filter(it -> it.getName().matches("(refused|allowed).*"));
    }

    @ParameterizedTest
    @MethodSource("listeners")
    void listenerAfterTheCommitNeedsATransactionOfItsOwn(Method listener) {
        var beans = new DefaultListableBeanFactory();
        beans.setAutowireCandidateResolver(new QualifierAnnotationAutowireCandidateResolver());
        var injection = new AutowiredAnnotationBeanPostProcessor();
        injection.setBeanFactory(beans);
        beans.addBeanPostProcessor(injection);
        beans.registerSingleton("async", new AsyncAnnotationBeanPostProcessor());
        Stream.of(AfterCommit.class, WithTheOtherBean.class, Writer.class, Silent.class)
                .forEach(type -> beans.registerBeanDefinition(type.getSimpleName(), new RootBeanDefinition(type)));
        beans.preInstantiateSingletons();
        Throwable refusal = catchThrowable(() -> new WritingListeners(beans).supportsMethod(listener));
        if (listener.getName().startsWith("allowed")) {
            assertThat(refusal).isNull();
        } else {
            assertThat(refusal).hasMessageContaining(listener.getName() + " calls the Outbox");
        }
    }

    @Test
    @Tag("wide")
    void suchAListenerFailsTheStart() {
        assertThatThrownBy(() -> Service.run(false, List.of(Losing.class), List.of()).close())
                .hasStackTraceContaining("Losing.on calls the Outbox after its transaction has ended");
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    @Tag("wide")
    void eventThatComesTooLateForItsListenerFailsTheTransaction(boolean jpa) {
        var beans = List.of(jpa ? Shop.class : Service.Plain.class, Writer.class, BeforeCommit.class, Script.class);
        try (var service = Service.start(new Stack(Database.POSTGRES, jpa, true), beans,
                "spring.kafka.listener.auto-startup=false")) {
            Consumer<Object> publish = service.context()::publishEvent;
            Runnable placed = () -> publish.accept(new Placed("1"));
            for (Runnable late : List.of(placed, () -> catchThrowable(placed::run),
                    () -> publish.accept(new Forwarded()))) {
                assertThatThrownBy(() -> service.inTransaction(() -> {
                    service.openAccount("lost");
                    publish.accept(new Chained(late));
                })).hasMessageContaining("its outbox event would be lost");
            }
            assertThatThrownBy(placed::run).hasMessageContaining("outside a transaction");
            assertThat(service.eventTypes()).isEmpty();

            publish.accept(new Placed("other"));
            service.inTransaction(() -> {
                service.openAccount("kept");
                placed.run();
                publish.accept(new Chained(() -> {
                    List.of(new Placed("other"), new Unrelated()).forEach(publish);
                    service.inTransaction(PROPAGATION_REQUIRES_NEW, placed);
                }));
            });
            assertThat(service.eventTypes()).hasSize(2);
            assertThat(service.committed("SELECT id FROM accounts")).containsExactly("kept");
        }
    }
}
