package io.github.postrider.spring;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.github.postrider.spring.Service.Script;
import io.github.postrider.spring.internal.base.tracing.Tracing;
import io.github.postrider.spring.test.TestEvents;
import io.micrometer.tracing.Span;
import io.micrometer.tracing.Tracer;
import io.micrometer.tracing.brave.bridge.BraveCurrentTraceContext;
import io.micrometer.tracing.brave.bridge.BraveTracer;
import io.micrometer.tracing.otel.bridge.OtelCurrentTraceContext;
import io.micrometer.tracing.otel.bridge.OtelTracer;
import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.context.Scope;
import io.opentelemetry.sdk.OpenTelemetrySdk;
import io.opentelemetry.sdk.trace.SdkTracerProvider;
import io.opentelemetry.sdk.trace.export.SimpleSpanProcessor;
import io.opentelemetry.sdk.trace.export.SpanExporter;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.context.ApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;

class TracingTest {
    private static final String OWN = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01";

    static class WithBrave {
        @Bean
        Tracer tracer() {
            var tracing = brave.Tracing.newBuilder().addSpanHandler(new brave.handler.SpanHandler() {}).build();
            return new BraveTracer(tracing.tracer(), new BraveCurrentTraceContext(tracing.currentTraceContext()));
        }
    }

    static class WithOpenTelemetry {
        @Bean
        OpenTelemetry openTelemetry() {
            var processor = SimpleSpanProcessor.create(SpanExporter.composite());
            return OpenTelemetrySdk.builder()
                    .setTracerProvider(SdkTracerProvider.builder().addSpanProcessor(processor).build()).build();
        }
    }

    static class WithBridge extends WithOpenTelemetry {
        @Bean
        Tracer tracer(OpenTelemetry openTelemetry) {
            return new OtelTracer(openTelemetry.getTracer("test"), new OtelCurrentTraceContext(), event -> {});
        }
    }

    @ParameterizedTest
    @ValueSource(classes = {WithBrave.class, WithBridge.class})
    void micrometersTraceReachesTheHandlerAndItsEvents(Class<?> library) {
        try (var context = Service.run(false, List.of(library, Script.class), List.of())) {
            Tracer tracer = context.getBean(Tracer.class);
            Span span = tracer.nextSpan().start();
            Tracer.SpanInScope scope = tracer.withSpan(span);
            write(context, event("Scripted"));
            scope.close();
            assertContinued(context, span.context().traceId(), span.context().spanId());
            assertThat(context.getBean(Tracing.class).unsampled(() -> tracer.nextSpan().start().context().sampled()))
                    .isFalse();
            assertThat(tracer.currentTraceContext().context()).isNull();
        }
    }

    @Test
    void openTelemetrysTraceDoesTooUnlessTheEventHasItsOwn() {
        try (var context = Service.run(false, List.of(WithOpenTelemetry.class, Script.class), List.of())) {
            var span = context.getBean(OpenTelemetry.class).getTracer("test").spanBuilder("request").startSpan();
            Scope scope = span.makeCurrent();
            write(context, event("Scripted").header("tracestate", "stale=1"));
            scope.close();
            assertContinued(context, span.getSpanContext().getTraceId(), span.getSpanContext().getSpanId());

            var tracer = context.getBean(OpenTelemetry.class).getTracer("test");
            assertThat(context.getBean(Tracing.class).unsampled(() -> tracer.spanBuilder("round").startSpan()))
                    .matches(round -> !round.isRecording());

            scope = span.makeCurrent();
            write(context, event("Own").header("traceparent", OWN));
            scope.close();
            write(context, event("Untraced"));
            assertThat(context.getBean(TestEvents.class).written()).extracting(TestEvents.Written::headers)
                    .endsWith(Map.of("traceparent", OWN), Map.of());
        }
    }

    private static void assertContinued(ApplicationContext context, String traceId, String spanId) {
        TestEvents events = context.getBean(TestEvents.class);
        context.getBean(Script.class).action = event -> {
            throw new ArithmeticException();
        };
        assertThatThrownBy(events::deliver).isInstanceOf(ArithmeticException.class);
        context.getBean(Script.class).action = event -> write(context, event("Next"));
        assertThat(events.deliver()).isOne();

        var parents = new ArrayList<String>();
        events.written().forEach(event -> parents.addAll(event.headers().values()));
        assertThat(parents).hasSize(2).allMatch(it -> it.matches("00-0*" + traceId + "-[0-9a-f]{16}-0[13]"));
        assertThat(parents.get(0)).contains("-" + spanId);
        assertThat(parents.get(1)).doesNotContain("-" + spanId);
    }

    private static void write(ApplicationContext context, OutboxEvent event) {
        new TransactionTemplate(context.getBean(PlatformTransactionManager.class))
                .executeWithoutResult(status -> context.getBean(Outbox.class).write(event));
    }

    private static OutboxEvent event(String type) {
        return OutboxEvent.of("Order", "1", type, Map.of());
    }
}
