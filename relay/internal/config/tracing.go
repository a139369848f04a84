package config

import (
	"net/url"

	"github.com/postrider/postrider/internal/base/diagnosis"
)

// Tracing configures the export of OpenTelemetry spans. OTEL_* environment variables set everything else.
type Tracing struct {
	Endpoint string // URL of an OTLP/HTTP collector; if empty, OTEL_EXPORTER_OTLP_ENDPOINT applies
}

func (c *checker) tracing() {
	if c.Tracing.Endpoint == "" {
		return
	}
	switch u, err := url.Parse(c.Tracing.Endpoint); {
	case err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https":
		c.bad("tracing.endpoint", "is not an HTTP URL", diagnosis.Say("start it with http:// or https://, for example http://collector:4318"))
	case u.User != nil || u.RawQuery != "": // the key is printed unmasked
		c.bad("tracing.endpoint", "must not contain credentials or a query", diagnosis.Say("put credentials in OTEL_EXPORTER_OTLP_HEADERS"))
	}
}
