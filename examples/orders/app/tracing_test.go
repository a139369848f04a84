package app_test

import (
	"context"
	"database/sql"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.opentelemetry.io/otel/propagation"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/postrider/postrider/examples/orders/databasetest"
	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/inbox/consumer/consumerpgx"
	"github.com/postrider/postrider/inbox/observe"
	"github.com/postrider/postrider/outbox"
	relayapp "github.com/postrider/postrider/relay/app"
	"github.com/postrider/postrider/schema"
)

func traceContext(ctx context.Context) (traceparent, tracestate string) {
	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	return carrier["traceparent"], carrier["tracestate"]
}

func TestTracing_FollowsAnOrderFromWriteToConsumers(t *testing.T) {
	t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "20")
	broker, url := databasetest.Kafka(t), databasetest.Fresh(t, "POSTRIDER_TEST_POSTGRES")
	db, err := consumerpgx.Open(url)
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	_, err = schema.Apply(t.Context(), db, outbox.Postgres)
	require.NoError(t, err)
	topic := "traced-" + outbox.NewID()
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(broker))
	require.NoError(t, err)
	t.Cleanup(func() {
		_, _ = admin.DeleteTopics(context.Background(), topic, topic+".postrider")
		admin.Close()
	})
	_, err = admin.CreateTopic(t.Context(), 1, -1, nil, topic)
	require.NoError(t, err)

	var send atomic.Pointer[tracepb.Span]
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		var data tracepb.TracesData
		if err == nil && assert.NoError(t, proto.Unmarshal(body, &data)) {
			assert.NotContains(t, string(body), "secret")
			send.Store(data.ResourceSpans[0].ScopeSpans[0].Spans[0])
		}
	}))
	t.Cleanup(collector.Close)

	recorder := tracetest.NewSpanRecorder()
	provider := sdk.NewTracerProvider(sdk.WithSpanProcessor(recorder))
	request, checkout := provider.Tracer("shop").Start(t.Context(), "checkout")
	defer checkout.End()
	tx, err := db.BeginTx(request, nil)
	require.NoError(t, err)
	order := outbox.Event{ID: outbox.NewID(), AggregateType: "Order", AggregateID: "secret-key", Type: "OrderCreated", Topic: topic, Payload: []byte(`"secret"`)}
	require.NoError(t, outbox.New(outbox.Postgres, outbox.Options{TraceContext: traceContext}).Write(request, tx, order))
	require.NoError(t, tx.Commit())

	// Run would fail if the relay registered runtime metrics beside the service's.
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewGoCollector())
	relay, err := relayapp.Embed(relayapp.EmbedOptions{Registerer: registry, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)), Settings: map[string]string{
		"database.url": url, "kafka.bootstrap.servers": broker, "outbox.name": topic, "tracing.endpoint": collector.URL,
	}})
	require.NoError(t, err)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { assert.NoError(t, relay.Run(t.Context())) })
	for _, group := range []string{topic + "-inventory", topic + "-points"} {
		c := consumer.New(consumer.Options{
			Group: group, Topics: []string{topic}, Kafka: []kgo.Opt{kgo.SeedBrokers(broker)}, DB: db, Dialect: outbox.Postgres, OnFailure: consumer.Hold,
			Handler: func(context.Context, *sql.Tx, consumer.Event) error { return nil },
			Hooks:   observe.Tracing{Group: group, Provider: provider}.Hooks(),
		})
		running.Go(func() { assert.NoError(t, c.Run(t.Context())) })
	}
	require.Eventually(t, func() bool { return send.Load() != nil && len(recorder.Ended()) >= 2 }, time.Minute, 10*time.Millisecond)

	sent, traceID, spanID := send.Load(), checkout.SpanContext().TraceID(), checkout.SpanContext().SpanID()
	require.Equal(t, "send "+topic, sent.Name)
	require.Len(t, sent.Links, 1)
	require.Equal(t, traceID[:], sent.Links[0].TraceId)
	require.Equal(t, spanID[:], sent.Links[0].SpanId)
	require.Contains(t, sent.Links[0].String(), order.ID)
	for _, process := range recorder.Ended() {
		require.Equal(t, "process "+topic, process.Name())
		require.Equal(t, checkout.SpanContext().WithRemote(true), process.Links()[0].SpanContext, "the relay left traceparent alone")
	}
}
