"""Carries a trace from the writer to the handler, if the service has OpenTelemetry."""

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext
from typing import Protocol

try:
    from opentelemetry import context, trace
    from opentelemetry.trace.propagation.tracecontext import TraceContextTextMapPropagator
except ImportError:
    _propagator = None
else:
    # The global propagator could add baggage, which often holds personal data.
    _propagator = TraceContextTextMapPropagator()
    _tracer = trace.get_tracer("postrider")


class Traced(Protocol):
    """This is the part of a delivery that its span needs."""

    group: str
    topic: str
    id: str

    @property
    def headers(self) -> dict[str, bytes]: ...

    def header(self, *names: str) -> str: ...


def current_trace() -> dict[str, str]:
    """Returns traceparent and tracestate, or nothing outside a span."""
    headers: dict[str, str] = {}
    if _propagator:
        _propagator.inject(headers)
    return headers


def continued_trace(record: Traced) -> AbstractContextManager[None]:
    """Runs a handler in a span whose parent is the writer's. Without an SDK, there can only be a trace to pass on."""
    if _propagator and (
        "traceparent" in record.headers or not isinstance(trace.get_tracer_provider(), trace.ProxyTracerProvider)
    ):
        return _span(record, _propagator)
    return nullcontext()


def untraced() -> AbstractContextManager[object]:
    """Gives periodic work a parent that is not sampled, so that the default sampler drops its statements' spans."""
    if not _propagator:
        return nullcontext()
    return trace.use_span(trace.NonRecordingSpan(trace.SpanContext(trace_id=1, span_id=1, is_remote=False)))


@contextmanager
def _span(record: Traced, propagator: "TraceContextTextMapPropagator") -> Iterator[None]:
    attributes = {
        "messaging.system": "kafka",
        "messaging.operation.name": "process",
        "messaging.operation.type": "process",
        "messaging.destination.name": record.topic,
        "messaging.consumer.group.name": record.group,
        "messaging.message.id": record.id,
    }
    carried = {name: value for name in ("traceparent", "tracestate") if (value := record.header(name))}
    token = context.attach(propagator.extract(carried, context.Context()))
    try:
        # An exception's message can quote the payload, so the span gets only its type.
        with _tracer.start_as_current_span(
            f"process {record.topic}",
            kind=trace.SpanKind.CONSUMER,
            attributes=attributes,
            record_exception=False,
            set_status_on_exception=False,
        ) as span:
            try:
                yield
            except Exception as error:
                span.set_attribute("error.type", type(error).__name__)
                span.set_status(trace.StatusCode.ERROR)
                raise
    finally:
        context.detach(token)
