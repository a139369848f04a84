package observe

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	oteltrace "go.opentelemetry.io/otel/trace"

	"github.com/postrider/postrider/inbox/consumer"
)

func event() consumer.Event {
	return consumer.Event{ID: "e-1", Topic: "orders", Partition: 3, Offset: 42, Payload: []byte("card 4111"), Key: []byte("ORD-1"), Attempt: 1,
		Headers: []consumer.Header{
			{Name: "traceparent", Value: []byte("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")},
			{Name: "tracestate", Value: []byte("vendor=1")},
			{Name: "baggage", Value: []byte("user=ann")},
		}}
}

// spans runs one event through the hooks of t and returns the span that they made.
func spans(t *testing.T, tr Tracing, e consumer.Event, err error) (tracetest.SpanStub, oteltrace.SpanContext) {
	t.Helper()
	exporter := tracetest.NewInMemoryExporter()
	tr.Provider = trace.NewTracerProvider(trace.WithSyncer(exporter))
	around, outer := tr.Provider.Tracer("service").Start(t.Context(), "main")
	ctx, end := tr.Hooks().Start(around, e)
	inHandler := oteltrace.SpanContextFromContext(ctx)
	end(err)
	made := exporter.GetSpans()
	require.Len(t, made, 1)
	outer.End()
	require.Equal(t, made[0].SpanContext.SpanID(), inHandler.SpanID(), "the handler works inside the span")
	return made[0], outer.SpanContext()
}

// TestTracing_LinksToTheWriter: an attempt is a trace of its own with a link to the one that wrote the event.
func TestTracing_LinksToTheWriter(t *testing.T) {
	t.Parallel()
	span, outer := spans(t, Tracing{Group: "points"}, event(), nil)
	require.Equal(t, "process orders", span.Name)
	require.Equal(t, oteltrace.SpanKindConsumer, span.SpanKind)
	require.False(t, span.Parent.IsValid())
	require.NotEqual(t, outer.TraceID(), span.SpanContext.TraceID(), "the loop's own span does not swallow all events")
	require.Len(t, span.Links, 1)
	require.Equal(t, "0af7651916cd43dd8448eb211c80319c", span.Links[0].SpanContext.TraceID().String())
	require.Equal(t, "vendor=1", span.Links[0].SpanContext.TraceState().String())
	require.Equal(t, codes.Unset, span.Status.Code)
	require.ElementsMatch(t, []attribute.KeyValue{
		attribute.String("messaging.system", "kafka"),
		attribute.String("messaging.operation.name", "process"),
		attribute.String("messaging.operation.type", "process"),
		attribute.String("messaging.destination.name", "orders"),
		attribute.String("messaging.destination.partition.id", "3"),
		attribute.Int64("messaging.kafka.offset", 42),
		attribute.String("messaging.message.id", "e-1"),
		attribute.String("messaging.consumer.group.name", "points"),
	}, span.Attributes)
}

// TestTracing_Continue makes the attempt a child of what wrote the event.
func TestTracing_Continue(t *testing.T) {
	t.Parallel()
	span, _ := spans(t, Tracing{Continue: true}, event(), nil)
	require.Equal(t, "b7ad6b7169203331", span.Parent.SpanID().String())
	require.Equal(t, "0af7651916cd43dd8448eb211c80319c", span.SpanContext.TraceID().String())
	require.Empty(t, span.Links)
}

// TestTracing_WithoutTraceparent makes spans for events of producers who do not trace.
func TestTracing_WithoutTraceparent(t *testing.T) {
	t.Parallel()
	e := event()
	e.Headers, e.ID, e.Payload, e.Attempt = []consumer.Header{{Name: "traceparent", Value: []byte("no")}}, "", nil, 2
	span, _ := spans(t, Tracing{}, e, nil)
	require.Empty(t, span.Links)
	require.Contains(t, span.Attributes, attribute.Bool("messaging.kafka.message.tombstone", true))
	require.Contains(t, span.Attributes, attribute.Int("postrider.attempt", 2))
}

// TestTracing_Failure tells the kind of failure and not its text, which may hold what the event carries.
func TestTracing_Failure(t *testing.T) {
	t.Parallel()
	for want, err := range map[string]error{
		"permanent": fmt.Errorf("apply: %w", consumer.Permanent(errors.New("card 4111"))),
		"retriable": errors.New("card 4111"),
		"timeout":   fmt.Errorf("card 4111: %w", context.DeadlineExceeded),
		"cancelled": context.Canceled,
	} {
		span, _ := spans(t, Tracing{}, event(), err)
		require.Equal(t, codes.Error, span.Status.Code)
		require.Contains(t, span.Attributes, attribute.String("error.type", want))
		require.NotContains(t, fmt.Sprintf("%+v", span), "card")
	}
}

// TestMetrics_NamesAndLabels holds what dashboards rely on.
func TestMetrics_NamesAndLabels(t *testing.T) {
	t.Parallel()
	registry := prometheus.NewRegistry()
	m, err := Register(registry)
	require.NoError(t, err)
	_, err = Register(registry)
	require.ErrorContains(t, err, "register inbox metrics")
	h := m.Hooks()
	h.Handled("points", "orders", consumer.ResultOK, 3*time.Millisecond)
	h.Handled("points", "orders", consumer.ResultDuplicate, time.Millisecond)
	h.Handled("risk", "orders", consumer.ResultOK, time.Millisecond)
	h.DeadLettered("points", "orders", consumer.ClassPanic)
	h.Lag("points", "orders", 0, 12)
	h.Lag("points", "orders", 1, 0)
	h.Lag("points", "orders", 0, 7)
	require.NoError(t, testutil.GatherAndCompare(registry, strings.NewReader(`
# HELP inbox_consumer_lag Records between the committable offset and the end of the partition.
# TYPE inbox_consumer_lag gauge
inbox_consumer_lag{group="points",partition="0",topic="orders"} 7
inbox_consumer_lag{group="points",partition="1",topic="orders"} 0
# HELP inbox_dead_letter_total Events written to the dead-letter topic, by class of failure.
# TYPE inbox_dead_letter_total counter
inbox_dead_letter_total{class="panic",group="points",topic="orders"} 1
# HELP inbox_processed_total Attempts to apply events, by result: ok, duplicate, retry, dead.
# TYPE inbox_processed_total counter
inbox_processed_total{group="points",result="duplicate",topic="orders"} 1
inbox_processed_total{group="points",result="ok",topic="orders"} 1
inbox_processed_total{group="risk",result="ok",topic="orders"} 1
`), "inbox_consumer_lag", "inbox_dead_letter_total", "inbox_processed_total"))
	require.Equal(t, 2, testutil.CollectAndCount(m, "inbox_process_duration_seconds"))
	problems, err := testutil.GatherAndLint(registry)
	require.NoError(t, err)
	require.Empty(t, problems)
}

// TestMetrics_LagOfALostPartition: a member that lost a partition stops telling its lag, since the next owner does.
func TestMetrics_LagOfALostPartition(t *testing.T) {
	t.Parallel()
	m := NewMetrics()
	now := time.Now()
	m.clock = func() time.Time { return now }
	h := m.Hooks()
	h.Lag("points", "orders", 0, 12)
	h.Lag("points", "orders", 1, 3)
	now = now.Add(lagLasts)
	h.Lag("points", "orders", 1, 2)
	require.Equal(t, 2, testutil.CollectAndCount(m, "inbox_consumer_lag"))
	now = now.Add(time.Second)
	require.Equal(t, 1, testutil.CollectAndCount(m, "inbox_consumer_lag"))
}

// TestJoin calls all hooks that are there, and ends spans in reverse.
func TestJoin(t *testing.T) {
	t.Parallel()
	var calls []string
	say := func(format string, a ...any) { calls = append(calls, fmt.Sprintf(format, a...)) }
	one := func(name string) consumer.Hooks {
		return consumer.Hooks{
			Start: func(ctx context.Context, _ consumer.Event) (context.Context, func(error)) {
				say("start %s", name)
				return ctx, func(err error) { say("end %s %v", name, err) }
			},
			Handled: func(group, topic string, r consumer.Result, _ time.Duration) {
				say("%s handled %s %s %s", name, group, topic, r)
			},
			Lag:          func(group, topic string, p int32, n int64) { say("%s lag %s %s %d %d", name, group, topic, p, n) },
			DeadLettered: func(group, topic string, c consumer.Class) { say("%s dead %s %s %s", name, group, topic, c) },
		}
	}
	h := Join(one("a"), consumer.Hooks{}, one("b"))
	_, end := h.Start(t.Context(), event())
	end(errors.New("no"))
	h.Handled("g", "t", consumer.ResultOK, 0)
	h.Lag("g", "t", 1, 2)
	h.DeadLettered("g", "t", consumer.ClassPanic)
	require.Equal(t, []string{"start a", "start b", "end b no", "end a no", "a handled g t ok", "b handled g t ok",
		"a lag g t 1 2", "b lag g t 1 2", "a dead g t panic", "b dead g t panic"}, calls)
}
