package tracing

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestExporter_PartialSuccessIsNoOutage(t *testing.T) {
	for rejected, want := range map[string]string{
		"0": `level=INFO msg="the collector accepted all spans`, "3": `level=WARN msg="the collector rejected some spans"`,
	} {
		collector := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_, _ = w.Write([]byte(`{"partialSuccess": {"rejectedSpans": "` + rejected + `", "errorMessage": "secret (1 spans rejected)"}}`))
		}))
		var log bytes.Buffer
		tracer := Start(t.Context(), Options{Endpoint: collector.URL, Logger: slog.New(slog.NewTextHandler(&log, nil))})
		for range 2 {
			_, span := tracer.tracer.Start(t.Context(), "publish")
			span.End()
			require.NoError(t, tracer.provider.ForceFlush(t.Context()))
		}
		tracer.Close()
		collector.Close()
		require.Equal(t, 1, strings.Count(log.String(), want), log.String())
		require.NotRegexp(t, "dropping|secret", log.String())
	}
}
