package e2e

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTracing_UnusableVariablesLeaveTheLogJSON(t *testing.T) {
	t.Parallel()
	collector := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer collector.Close()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.set("tracing.endpoint", collector.URL)
	r.env = append(r.env, "OTEL_EXPORTER_OTLP_ENDPOINT="+collector.Listener.Addr().String(), "OTEL_TRACES_SAMPLER=sometimes",
		"OTEL_EXPORTER_OTLP_TIMEOUT=5s", "OTEL_EXPORTER_OTLP_TRACES_TIMEOUT=5000", "OTEL_RESOURCE_ATTRIBUTES=a=%zz")
	log := r.drainLog()
	require.Contains(t, log, "exporting spans")
	for line := range strings.Lines(log) {
		require.True(t, json.Valid([]byte(line)), line)
	}
}
