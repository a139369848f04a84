package e2e

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testprocess"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func TestLogOnlyDaemonExportsSpansAndRuntimeMetrics(t *testing.T) {
	tier.Full(t)
	eachLogRelay(t, nil, func(t *testing.T, r *rig) {
		var received testprocess.Output
		collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, request *http.Request) {
			_, _ = io.Copy(&received, request.Body)
		}))
		defer collector.Close()
		r.ownTable()
		r.env = append(r.env, "OTEL_EXPORTER_OTLP_ENDPOINT="+collector.URL, "OTEL_BSP_SCHEDULE_DELAY=20")
		p := r.start("run")
		p.awaitLog(readingLog)
		const traceparent = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
		r.exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, headers)
			VALUES ('traced-event', 'Order', 'secret', 'OrderCreated', '"secret"', '{"traceparent":"` + traceparent + `"}')`)
		p.awaitMetric(`outbox_publish_success_total 1`)
		r.await("a span that links to the event", func() bool { return strings.Contains(received.String(), "traced-event") })
		_, metrics := p.get("/metrics")
		require.Contains(t, metrics, "\ngo_goroutines ")
		require.Contains(t, metrics, "\nprocess_cpu_seconds_total ")

		collector.Close()
		r.insert(1, 1)
		p.awaitLog("cannot export spans")
		require.Zero(t, p.stop())
		require.NotContains(t, received.String(), "secret")
		var parents []string
		for _, record := range r.records() {
			parents = append(parents, header(record, "traceparent"))
		}
		require.ElementsMatch(t, []string{traceparent, ""}, parents)
	})
}
