package tracing

import (
	"log/slog"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
)

// SetGlobalLog keeps OpenTelemetry from printing plain lines among the relay's log. Only the owner of the process may call it.
func SetGlobalLog(log *slog.Logger) {
	// This logger gets the exporter's complaints about variables. Start checks those that apply, and the rest are overridden.
	otel.SetLogger(logr.Discard())
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) { log.Warn("OpenTelemetry reported an error", "error", err) }))
}
