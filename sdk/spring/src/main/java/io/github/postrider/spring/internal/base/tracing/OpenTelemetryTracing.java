package io.github.postrider.spring.internal.base.tracing;

import io.opentelemetry.api.GlobalOpenTelemetry;
import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.SpanContext;
import io.opentelemetry.api.trace.SpanKind;
import io.opentelemetry.api.trace.StatusCode;
import io.opentelemetry.api.trace.TraceFlags;
import io.opentelemetry.api.trace.TraceState;
import io.opentelemetry.api.trace.Tracer;
import io.opentelemetry.api.trace.propagation.W3CTraceContextPropagator;
import io.opentelemetry.context.Context;
import io.opentelemetry.context.Scope;
import io.opentelemetry.context.propagation.TextMapGetter;
import java.util.HashMap;
import java.util.Map;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.util.function.SingletonSupplier;

/** Uses the service's OpenTelemetry bean, or else the global instance, which the Java agent provides. */
final class OpenTelemetryTracing implements Tracing.Library {
    private static final class Getter implements TextMapGetter<Map<String, String>> {
        @Override
        public Iterable<String> keys(Map<String, String> headers) {
            return headers.keySet();
        }

        @Override
        public String get(Map<String, String> headers, String name) {
            return headers.get(name);
        }
    }

    // It is looked up at the first event, because asking for the global instance keeps the service from setting it.
    private final SingletonSupplier<Tracer> tracer;

    OpenTelemetryTracing(BeanFactory beans) {
        tracer = SingletonSupplier.of(() -> beans.getBeanProvider(OpenTelemetry.class)
                .getIfUnique(GlobalOpenTelemetry::get).getTracer("postrider"));
    }

    @Override
    public Map<String, String> current() {
        var headers = new HashMap<String, String>();
        W3CTraceContextPropagator.getInstance().inject(Context.current(), headers, Map::put);
        return headers;
    }

    @Override
    public Runnable unsampled(String traceId, String spanId) {
        var context = SpanContext.create(traceId, spanId, TraceFlags.getDefault(), TraceState.getDefault());
        return Span.wrap(context).makeCurrent()::close;
    }

    @Override
    public Tracing.Span begin(String name, Map<String, String> attributes, String traceparent, String tracestate) {
        var headers = new HashMap<String, String>();
        headers.put("traceparent", traceparent);
        headers.put("tracestate", tracestate);
        Context parent = W3CTraceContextPropagator.getInstance().extract(Context.root(), headers, new Getter());
        var builder = tracer.obtain().spanBuilder(name).setParent(parent).setSpanKind(SpanKind.CONSUMER);
        attributes.forEach(builder::setAttribute);
        Span span = builder.startSpan();
        Scope scope = parent.with(span).makeCurrent();
        return errorType -> {
            scope.close();
            if (errorType != null) {
                span.setAttribute("error.type", errorType).setStatus(StatusCode.ERROR);
            }
            span.end();
        };
    }
}
