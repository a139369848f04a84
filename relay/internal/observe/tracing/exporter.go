package tracing

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"

	sdk "go.opentelemetry.io/otel/sdk/trace"
)

// exporter speaks OTLP/HTTP. The official one would link gRPC into every service that embeds the relay.
type exporter struct {
	url     *url.URL
	headers http.Header
	client  *http.Client
	log     *slog.Logger
	aborted context.Context
	abort   func()
	failing bool // the SDK never exports concurrently
}

// newExporter returns nil if tracing is off.
func newExporter(o Options) (_ *exporter, err error) {
	e := &exporter{log: o.Logger}
	if e.url, err = collectorURL(o.Endpoint); e.url == nil {
		return nil, err
	}
	if e.headers, err = requestHeaders(); err != nil {
		return nil, err
	}
	if e.client, err = httpClient(); err != nil {
		return nil, err
	}
	e.aborted, e.abort = context.WithCancel(context.Background())
	return e, nil
}

// ExportSpans logs an outage once. It returns no error, which the SDK would pass to the process's global handler.
func (e *exporter) ExportSpans(ctx context.Context, spans []sdk.ReadOnlySpan) error {
	if len(spans) == 0 || e.aborted.Err() != nil {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(e.aborted, cancel)()
	err := e.post(ctx, encodeRequest(spans))
	if err != nil && !e.failing {
		e.log.Warn("cannot export spans; dropping them until the collector recovers", "collector", e.url.Host, "error", err.Error(),
			"hint", "check that the endpoint accepts OTLP/HTTP, usually on port 4318; event delivery is not affected")
	} else if err == nil && e.failing {
		e.log.Info("exporting spans again", "collector", e.url.Host)
	}
	e.failing = err != nil
	return nil
}

func (e *exporter) post(ctx context.Context, body []byte) error {
	if e.headers.Get("Content-Encoding") == "gzip" {
		var compressed bytes.Buffer
		w := gzip.NewWriter(&compressed)
		_, _ = w.Write(body) // writing to memory cannot fail
		_ = w.Close()
		body = compressed.Bytes()
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, e.url.String(), bytes.NewReader(body))
	if err != nil {
		return err
	}
	request.Header = e.headers.Clone()
	response, err := e.client.Do(request)
	if err != nil {
		return errors.Unwrap(err) // always a *url.Error, whose URL may hold a token
	}
	defer func() { _ = response.Body.Close() }()
	_, _ = io.CopyN(io.Discard, response.Body, 64<<10) // so that the connection is reused
	if response.StatusCode/100 != 2 {
		return fmt.Errorf("HTTP %d %s", response.StatusCode, http.StatusText(response.StatusCode))
	}
	return nil
}

func (e *exporter) Shutdown(context.Context) error {
	e.abort()
	e.client.CloseIdleConnections()
	return nil
}
