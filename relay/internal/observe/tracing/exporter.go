package tracing

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"regexp"

	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	sdk "go.opentelemetry.io/otel/sdk/trace"
)

// exporter is the OTLP/HTTP exporter, made safe for a relay: it never delays a shutdown, and logs no secrets.
type exporter struct {
	sdk.SpanExporter
	url     *url.URL
	client  *http.Client
	log     *slog.Logger
	aborted context.Context
	abort   func()
	failing bool   // the SDK never exports concurrently
	partial string // the kind of partial success in the latest export, if any
}

// newExporter returns nil if tracing is off.
func newExporter(ctx context.Context, o Options) (_ *exporter, err error) {
	e := &exporter{log: o.Logger}
	if e.url, err = collectorURL(o.Endpoint); e.url == nil {
		return nil, err
	}
	if err := checkHeaders(); err != nil {
		return nil, err
	}
	if e.client, err = httpClient(); err != nil {
		return nil, err
	}
	// The exporter would drop a URL's query and user, and quote its path in errors. So it gets only the host.
	e.SpanExporter, err = otlptracehttp.New(ctx, otlptracehttp.WithEndpointURL("https://"+e.url.Host), otlptracehttp.WithEncoding(otlptracehttp.EncodingProtobuf),
		otlptracehttp.WithHTTPClient(&http.Client{Transport: e}), otlptracehttp.WithRetry(otlptracehttp.RetryConfig{}))
	if err != nil {
		return nil, err
	}
	e.aborted, e.abort = context.WithCancel(context.Background())
	return e, nil
}

// partialSuccess matches the exporter's error, whose type is internal, for a request that the collector has accepted.
var partialSuccess = regexp.MustCompile(`(?s)OTLP partial success: .* \((\d+) spans rejected\)$`)

// logPartial returns err unless it is a partial success. It omits the collector's message, which could repeat a token.
func (e *exporter) logPartial(err error) error {
	previous := e.partial
	if e.partial = ""; err == nil {
		return nil
	}
	match := partialSuccess.FindStringSubmatch(err.Error())
	if match == nil {
		return err
	}
	level := slog.LevelWarn
	if e.partial = "the collector rejected some spans"; match[1] == "0" {
		level, e.partial = slog.LevelInfo, "the collector accepted all spans, with a warning"
	}
	if e.partial != previous {
		e.log.Log(context.Background(), level, e.partial, "collector", e.url.Host, "rejected", match[1], "hint", "see the collector's log")
	}
	return nil
}

// ExportSpans logs an outage once. It returns no error, which the SDK would pass to the process's global handler.
func (e *exporter) ExportSpans(ctx context.Context, spans []sdk.ReadOnlySpan) error {
	if len(spans) == 0 || e.aborted.Err() != nil {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(e.aborted, cancel)()
	err := e.logPartial(e.SpanExporter.ExportSpans(ctx, spans))
	if failed, ok := errors.AsType[*url.Error](err); ok {
		err = failed.Err
	}
	if err != nil && !e.failing {
		e.log.Warn("cannot export spans; dropping them until the collector recovers", "collector", e.url.Host, "error", err,
			"hint", "check that the endpoint accepts OTLP/HTTP, usually on port 4318; event delivery is not affected")
	} else if err == nil && e.failing {
		e.log.Info("exporting spans again", "collector", e.url.Host)
	}
	e.failing = err != nil
	return nil
}

// RoundTrip sends the exporter's request to the configured URL.
func (e *exporter) RoundTrip(request *http.Request) (*http.Response, error) {
	request = request.Clone(request.Context())
	request.URL = e.url
	response, err := e.client.Do(request)
	if err != nil {
		return nil, errors.Unwrap(err) // always a *url.Error, whose URL may hold a token
	}
	if response.StatusCode/100 != 2 { // The body could repeat a token.
		_ = response.Body.Close()
		return nil, fmt.Errorf("HTTP %d %s", response.StatusCode, http.StatusText(response.StatusCode))
	}
	return response, nil
}

func (e *exporter) Shutdown(ctx context.Context) error {
	e.abort()
	e.client.CloseIdleConnections()
	return e.SpanExporter.Shutdown(ctx)
}
