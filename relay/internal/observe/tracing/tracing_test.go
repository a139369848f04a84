package tracing

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"go.uber.org/goleak"
	"google.golang.org/protobuf/proto"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
)

func TestMain(m *testing.M) {
	for _, variable := range os.Environ() {
		if name, _, _ := strings.Cut(variable, "="); strings.HasPrefix(name, "OTEL_") {
			_ = os.Unsetenv(name)
		}
	}
	goleak.VerifyTestMain(m)
}

const (
	writerTrace = "0af7651916cd43dd8448eb211c80319c"
	sampled     = "00-" + writerTrace + "-b7ad6b7169203331-01"
)

func record(topic, id, traceparent string) event.Record {
	return event.Record{Topic: topic, Key: []byte("secret key"), Value: []byte("secret payload"), Headers: []event.Header{
		{Name: "event_id", Value: []byte(id)}, {Name: "aggregate_id", Value: []byte("secret")}, {Name: "traceparent", Value: []byte(traceparent)},
	}}
}

// lateSink lets the test report results after Write has returned.
type lateSink struct {
	event.Sink
	report func(int, event.Result)
}

func (s *lateSink) Write(_ context.Context, _ []event.Record, report func(int, event.Result)) {
	s.report = report
}

type fakeTerm struct {
	cdc.Term
	results []event.Result
	err     error
}

func (f fakeTerm) Commit(context.Context, []event.Record, []byte) ([]event.Result, error) {
	return f.results, f.err
}

func attributes(list []*commonpb.KeyValue) map[string]any {
	values := map[string]any{}
	for _, a := range list {
		values[a.Key] = a.Value.GetStringValue()
		if n, ok := a.Value.Value.(*commonpb.AnyValue_IntValue); ok {
			values[a.Key] = int(n.IntValue)
		}
	}
	return values
}

// exported returns the spans that a collector receives while use runs, with TLS, gzip and a token.
func exported(t *testing.T, use func(*Tracer)) (spans []*tracepb.Span) {
	collector := httptest.NewTLSServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		assert.Equal(t, "/v1/traces", r.RequestURI)
		assert.Equal(t, "Basic a+b=", r.Header.Get("Authorization"))
		plain, err := gzip.NewReader(r.Body)
		if !assert.NoError(t, err) {
			return
		}
		body, _ := io.ReadAll(plain)
		assert.NotContains(t, string(body), "secret")
		var data tracepb.TracesData
		assert.NoError(t, proto.Unmarshal(body, &data))
		for _, resource := range data.ResourceSpans {
			assert.Equal(t, "shop-relay", attributes(resource.Resource.Attributes)["service.name"])
			spans = append(spans, resource.ScopeSpans[0].Spans...)
		}
	}))
	defer collector.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	require.NoError(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: collector.Certificate().Raw}), 0o600))
	t.Setenv("OTEL_EXPORTER_OTLP_CERTIFICATE", ca)
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", collector.URL)
	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "a=b, Authorization=Basic%20a+b=")
	t.Setenv("OTEL_EXPORTER_OTLP_COMPRESSION", "gzip")
	t.Setenv("OTEL_EXPORTER_OTLP_PROTOCOL", "http/json") // It is ignored.
	t.Setenv("OTEL_SERVICE_NAME", "shop-relay")
	global := otel.GetTracerProvider()
	tracer := Start(t.Context(), Options{Logger: slog.New(slog.NewTextHandler(t.Output(), nil))})
	require.Same(t, global, otel.GetTracerProvider())
	use(tracer)
	require.NoError(t, tracer.provider.ForceFlush(t.Context()))
	tracer.Close()
	collector.Close()
	return spans
}

func TestBatchLinksToItsSampledWriters(t *testing.T) {
	records := []event.Record{
		record("orders", "e\xff", sampled), record("orders", "large", sampled),
		record("orders", "unsampled", strings.TrimSuffix(sampled, "1")+"0"), record("orders", "malformed", "00-x"),
	}
	spans := exported(t, func(tracer *Tracer) {
		inner := &lateSink{}
		traced := tracer.Sink(inner)
		traced.Write(t.Context(), records, func(i int, _ event.Result) { records[i] = event.Record{} })
		inner.report(0, event.Result{Receipt: event.Receipt{Partition: 3, Offset: 42}})
		inner.report(1, event.Result{Failure: &event.Failure{Code: "MESSAGE_TOO_LARGE"}})
		inner.report(2, event.Result{Failure: &event.Failure{Class: event.ClassHeld, Code: "HELD"}})
		inner.report(3, event.Result{})
	})
	require.Equal(t, make([]event.Record, 4), records, "every result is forwarded")
	require.Len(t, spans, 1)
	span := spans[0]
	require.Equal(t, "send orders", span.Name)
	require.Equal(t, tracepb.Span_SPAN_KIND_CLIENT, span.Kind)
	require.Equal(t, tracepb.Status_STATUS_CODE_ERROR, span.Status.Code)
	require.NotZero(t, span.StartTimeUnixNano)
	require.GreaterOrEqual(t, span.EndTimeUnixNano, span.StartTimeUnixNano)
	require.Subset(t, attributes(span.Attributes), map[string]any{"messaging.batch.message_count": 4, "error.type": "MESSAGE_TOO_LARGE"})
	require.Len(t, span.Links, 2)
	require.Equal(t, writerTrace, hex.EncodeToString(span.Links[0].TraceId))
	require.Equal(t, map[string]any{
		"messaging.destination.name": "orders", "messaging.message.id": "e\uFFFD", "messaging.destination.partition.id": "3", "messaging.kafka.offset": 42,
	}, attributes(span.Links[0].Attributes))
}

func TestAbortedCommitReportsNoOffsets(t *testing.T) {
	t.Setenv("OTEL_SPAN_LINK_COUNT_LIMIT", "1")
	failure := &event.Failure{Code: "NOT_ENOUGH_REPLICAS"}
	spans := exported(t, func(tracer *Tracer) {
		_, err := tracer.Term(fakeTerm{}).Commit(t.Context(), nil, nil)
		require.NoError(t, err)
		for _, inner := range []fakeTerm{{err: failure}, {results: []event.Result{{Failure: failure}, {}}}} {
			results, err := tracer.Term(inner).Commit(t.Context(), []event.Record{record("a", "1", sampled), record("b", "2", sampled)}, nil)
			require.Equal(t, inner, fakeTerm{results: results, err: err})
		}
	})
	require.Len(t, spans, 2, "a checkpoint alone has no span")
	for _, span := range spans {
		require.Equal(t, "send", span.Name)
		require.Equal(t, failure.Code, attributes(span.Attributes)["error.type"])
		require.EqualValues(t, 1, span.DroppedLinksCount)
		require.NotContains(t, attributes(span.Links[0].Attributes), "messaging.kafka.offset")
	}
}

func TestHungCollectorBlocksNeitherDeliveryNorShutdown(t *testing.T) {
	release := make(chan struct{})
	collector := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-release }))
	defer collector.Close()
	defer close(release)
	t.Setenv("OTEL_EXPORTER_OTLP_TIMEOUT", "0") // without timeouts, any wait would hang the test
	t.Setenv("OTEL_BSP_EXPORT_TIMEOUT", "0")
	var log bytes.Buffer
	tracer := Start(t.Context(), Options{Endpoint: collector.URL + "/secret", Logger: slog.New(slog.NewTextHandler(&log, nil))})
	traced := tracer.Term(fakeTerm{results: make([]event.Result, 1)})
	for range 4 * queueSize {
		_, err := traced.Commit(t.Context(), []event.Record{record("orders", "e", sampled)}, nil)
		require.NoError(t, err)
	}
	tracer.Close()
	require.Equal(t, 1, strings.Count(log.String(), "cannot export spans"))
	require.NotContains(t, log.String(), "secret")
}

func TestEnvironmentSelectsTheCollector(t *testing.T) {
	collector := httptest.NewServer(http.NotFoundHandler())
	defer collector.Close()
	const otlp = "OTEL_EXPORTER_OTLP_"
	base := collector.URL
	for _, c := range []struct{ name, value, configured, path, warning string }{
		{name: otlp + "ENDPOINT"},
		{name: "OTEL_SDK_DISABLED", value: "TRUE", configured: base},
		{name: "OTEL_TRACES_EXPORTER", value: "none"},
		{name: otlp + "ENDPOINT", value: base + "/otlp/", path: "/otlp/v1/traces"},
		{name: otlp + "TRACES_ENDPOINT", value: base + "/exact", path: "/exact"},
		{name: otlp + "PROTOCOL", value: "grpc", configured: base + "/own/v1/traces", path: "/own/v1/traces"},
		{name: otlp + "PROTOCOL", value: "grpc", warning: "port 4318"},
		{name: otlp + "ENDPOINT", value: "secret", warning: "not an HTTP URL"},
		{name: otlp + "HEADERS", value: "Authorization: Basic secret=", warning: "name=value"},
		{name: otlp + "TIMEOUT", value: "5s", warning: "milliseconds"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Setenv(otlp+"ENDPOINT", base)
			t.Setenv(c.name, c.value)
			var log bytes.Buffer
			tracer := Start(t.Context(), Options{Endpoint: c.configured, Logger: slog.New(slog.NewTextHandler(&log, nil))})
			defer tracer.Close()
			require.Contains(t, log.String(), c.warning)
			require.NotContains(t, log.String(), "secret")
			if c.path != "" {
				require.Equal(t, base+c.path, fmt.Sprint(tracer.exporter.url))
				return
			}
			inner := &lateSink{}
			require.Same(t, inner, tracer.Sink(inner))
		})
	}
}

func TestCredentialsInTheURLReachTheCollectorButNotTheLog(t *testing.T) {
	var got []string
	collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, password, _ := r.BasicAuth()
		got = append(got, password, r.RequestURI)
		http.Error(w, "unknown token secret", http.StatusServiceUnavailable)
	}))
	var log bytes.Buffer
	endpoint := strings.Replace(collector.URL, "//", "//relay:secret@", 1) + "/secret?token=secret"
	tracer := Start(t.Context(), Options{Endpoint: endpoint, Logger: slog.New(slog.NewTextHandler(&log, nil))})
	_, err := tracer.Term(fakeTerm{results: make([]event.Result, 1)}).Commit(t.Context(), []event.Record{record("orders\xff", "e", sampled)}, nil)
	require.NoError(t, err)
	require.NoError(t, tracer.provider.ForceFlush(t.Context()))
	tracer.Close()
	collector.Close()
	require.Equal(t, []string{"secret", "/secret/v1/traces?token=secret"}, got)
	require.Contains(t, log.String(), `error="HTTP 503 Service Unavailable"`)
	require.NotContains(t, log.String(), "secret")
}
