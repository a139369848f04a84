// Package tracing exports an OpenTelemetry span for each batch that the relay publishes. It wraps the relay's
// outputs, so nothing runs when tracing is off, and only SetGlobalLog sets OpenTelemetry's globals.
package tracing

import (
	"context"
	"log/slog"
	"os"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
)

const (
	scope        = "github.com/postrider/postrider/relay"
	flushTimeout = time.Second
	// An eighth of the SDK's defaults: with its links, one span can take tens of kilobytes.
	queueSize  = 256
	exportSize = 64
)

// Options identifies the collector and the relay.
type Options struct {
	Endpoint               string // tracing.endpoint; overrides the environment
	Relay, Outbox, Version string
	Logger                 *slog.Logger
}

// Tracer creates and exports spans. A nil Tracer does nothing.
type Tracer struct {
	provider *sdk.TracerProvider
	tracer   trace.Tracer
	exporter *exporter
}

// Start returns nil if tracing is off. Unusable OTEL_* variables only cause a warning, because platforms set them
// for every process, and they must not stop delivery.
func Start(ctx context.Context, o Options) *Tracer {
	e, err := newExporter(ctx, o)
	if err != nil {
		o.Logger.Warn("tracing is off", "error", err)
	}
	if e == nil {
		return nil
	}
	service, err := resource.New(ctx, resource.WithAttributes(
		attribute.String("service.name", "postrider"), attribute.String("service.version", o.Version),
		attribute.String("service.instance.id", o.Relay), attribute.String("postrider.outbox", o.Outbox),
	), resource.WithTelemetrySDK(), resource.WithFromEnv())
	if err != nil {
		o.Logger.Warn("part of OTEL_RESOURCE_ATTRIBUTES is ignored; use name=value pairs separated by commas")
	}
	var sizes []sdk.BatchSpanProcessorOption
	if os.Getenv("OTEL_BSP_MAX_QUEUE_SIZE") == "" && os.Getenv("OTEL_BSP_MAX_EXPORT_BATCH_SIZE") == "" {
		sizes = append(sizes, sdk.WithMaxQueueSize(queueSize), sdk.WithMaxExportBatchSize(exportSize))
	}
	provider := sdk.NewTracerProvider(sdk.WithResource(service), sdk.WithBatcher(e, sizes...))
	o.Logger.Info("exporting spans", "collector", e.url.Host)
	return &Tracer{provider: provider, tracer: provider.Tracer(scope), exporter: e}
}

// Close exports the queued spans, and drops those that remain after flushTimeout.
func (t *Tracer) Close() {
	if t == nil {
		return
	}
	// A deadline on Shutdown would leave the export running in the background.
	defer time.AfterFunc(flushTimeout, t.exporter.abort).Stop()
	_ = t.provider.Shutdown(context.Background()) // the exporter logs its own errors
}
