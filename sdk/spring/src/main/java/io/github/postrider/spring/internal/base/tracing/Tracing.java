package io.github.postrider.spring.internal.base.tracing;

import io.github.postrider.spring.internal.base.Failure;
import io.github.postrider.spring.internal.base.Libraries;
import java.util.Map;
import java.util.Optional;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.util.function.SingletonSupplier;

/** Carries a trace from the writer to the handler, if the service has Micrometer Tracing or OpenTelemetry. */
public final class Tracing {
    interface Library {
        /** Returns traceparent and perhaps tracestate, or nothing outside a span. Baggage often holds personal data. */
        Map<String, String> current();

        /** Makes a child of the writer's span the current one. The headers may be null. */
        Span begin(String name, Map<String, String> attributes, String traceparent, String tracestate);

        /** Makes a span current that is not sampled, and so neither are its children. It returns what undoes that. */
        Runnable unsampled(String traceId, String spanId);
    }

    interface Span {
        /** An exception's message can quote the payload, so a span gets only its type, which is null on success. */
        void end(String errorType);
    }

    private final SingletonSupplier<Optional<Library>> micrometer;
    private final Library openTelemetry;

    public Tracing(BeanFactory beans) {
        micrometer = SingletonSupplier.of(
                () -> Libraries.MICROMETER_TRACING ? MicrometerTracing.find(beans) : Optional.empty());
        openTelemetry = Libraries.OPEN_TELEMETRY ? new OpenTelemetryTracing(beans) : null;
    }

    /** OpenTelemetry is asked first, because only it has the tracestate. It also sees the spans of its bridge. */
    public Map<String, String> current() {
        Map<String, String> trace = openTelemetry == null ? Map.of() : openTelemetry.current();
        return trace.isEmpty() ? micrometer.obtain().map(Library::current).orElse(trace) : trace;
    }

    /** Keeps a database's instrumentation from making a trace of each second's round. */
    public <T> T unsampled(Supplier<T> work) {
        Library library = micrometer.obtain().orElse(openTelemetry);
        Runnable end = library == null ? () -> {} : library.unsampled("1".repeat(32), "1".repeat(16));
        try {
            return work.get();
        } finally {
            end.run();
        }
    }

    /** Micrometer is preferred here, because it also puts the ids into the log. */
    public <T> T continuing(String group, String topic, String id, UnaryOperator<String> header, Supplier<T> attempt) {
        Library library = micrometer.obtain().orElse(openTelemetry);
        if (library == null) {
            return attempt.get();
        }
        Span span = library.begin("process " + topic,
                Map.of("messaging.system", "kafka", "messaging.operation.name", "process",
                        "messaging.operation.type", "process", "messaging.destination.name", topic,
                        "messaging.consumer.group.name", group, "messaging.message.id", id),
                header.apply("traceparent"), header.apply("tracestate"));
        String errorType = null;
        try {
            return attempt.get();
        } catch (RuntimeException | Error e) {
            errorType = (e instanceof Failure && e.getCause() != null ? e.getCause() : e).getClass().getName();
            throw e;
        } finally {
            span.end(errorType);
        }
    }
}
