package io.github.postrider.spring.internal.base.tracing;

import io.micrometer.tracing.Span;
import io.micrometer.tracing.TraceContext;
import io.micrometer.tracing.Tracer;
import java.util.Map;
import java.util.Optional;
import java.util.regex.Pattern;
import org.springframework.beans.factory.BeanFactory;

/** Uses W3C's format whatever the service's propagators are, because the relay and the console read no other. */
record MicrometerTracing(Tracer tracer) implements Tracing.Library {
    private static final Pattern TRACEPARENT =
            Pattern.compile("00-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-([0-9a-f]{2})");

    static Optional<Tracing.Library> find(BeanFactory beans) {
        return Optional.ofNullable(beans.getBeanProvider(Tracer.class).getIfUnique())
                .filter(tracer -> tracer != Tracer.NOOP).map(MicrometerTracing::new);
    }

    @Override
    public Map<String, String> current() {
        TraceContext context = tracer.currentTraceContext().context();
        if (context == null) {
            return Map.of();
        }
        // Brave's trace ids can have only 64 bits.
        String traceId = context.traceId().length() == 16 ? "0".repeat(16) + context.traceId() : context.traceId();
        String flags = Boolean.TRUE.equals(context.sampled()) ? "01" : "00";
        String header = "00-" + traceId + "-" + context.spanId() + "-" + flags;
        return TRACEPARENT.matcher(header).matches() ? Map.of("traceparent", header) : Map.of();
    }

    @Override
    public Runnable unsampled(String traceId, String spanId) {
        var context = tracer.traceContextBuilder().traceId(traceId).spanId(spanId).sampled(false).build();
        return tracer.currentTraceContext().newScope(context)::close;
    }

    @Override
    public Tracing.Span begin(String name, Map<String, String> attributes, String traceparent, String tracestate) {
        Span.Builder builder = tracer.spanBuilder().name(name).kind(Span.Kind.CONSUMER);
        attributes.forEach(builder::tag);
        var parent = TRACEPARENT.matcher(traceparent == null ? "" : traceparent);
        if (parent.matches()) {
            builder.setParent(tracer.traceContextBuilder().traceId(parent.group(1)).spanId(parent.group(2))
                    .sampled((Integer.parseInt(parent.group(3), 16) & 1) == 1).build());
        }
        Span span = builder.start();
        Tracer.SpanInScope scope = tracer.withSpan(span);
        return errorType -> {
            scope.close();
            if (errorType != null) {
                span.tag("error.type", errorType).error(new IllegalStateException(errorType));
            }
            span.end();
        };
    }
}
