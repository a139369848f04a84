package tracing

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"

	"github.com/postrider/postrider/relay/internal/text/reload"
)

func env(name string) string { return strings.TrimSpace(os.Getenv(name)) }

// otlpEnv returns an exporter setting and its variable. The variable for traces overrides the general one.
func otlpEnv(suffix string) (value, name string) {
	if name = "OTEL_EXPORTER_OTLP_TRACES_" + suffix; env(name) == "" {
		name = "OTEL_EXPORTER_OTLP_" + suffix
	}
	return env(name), name
}

// collectorURL returns nil if tracing is off. Its errors omit the URL, which may hold a token.
func collectorURL(configured string) (*url.URL, error) {
	raw, name := configured, "tracing.endpoint"
	if raw == "" {
		raw, name = otlpEnv("ENDPOINT")
	}
	exporters := strings.ToLower(cmp.Or(env("OTEL_TRACES_EXPORTER"), "otlp"))
	if raw == "" || strings.EqualFold(env("OTEL_SDK_DISABLED"), "true") || !strings.Contains(exporters, "otlp") {
		return nil, nil
	}
	if protocol, name := otlpEnv("PROTOCOL"); configured == "" && strings.EqualFold(protocol, "grpc") {
		return nil, fmt.Errorf("%s: grpc is not supported; set tracing.endpoint to the collector's OTLP/HTTP address, usually on port 4318", name)
	}
	u, err := url.Parse(raw)
	if err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, fmt.Errorf("%s is not an HTTP URL; use the form http://collector:4318", name)
	}
	if name != "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT" && !strings.HasSuffix(u.Path, "/v1/traces") {
		u.Path = cmp.Or(u.Path, "/") // Otherwise the joined path would be relative.
		u = u.JoinPath("v1/traces")
	}
	return u, nil
}

// checkHeaders precedes the exporter, which would print a malformed pair with its secret.
func checkHeaders() error {
	for _, name := range []string{"OTEL_EXPORTER_OTLP_HEADERS", "OTEL_EXPORTER_OTLP_TRACES_HEADERS"} {
		for pair := range strings.FieldsFuncSeq(env(name), func(r rune) bool { return r == ',' }) {
			key, value, found := strings.Cut(pair, "=")
			if _, err := url.PathUnescape(value); !found || err != nil || !httpguts.ValidHeaderFieldName(strings.TrimSpace(key)) {
				return fmt.Errorf("%s is malformed; use name=value pairs separated by commas, with percent-encoded values", name)
			}
		}
	}
	return nil
}

func httpClient() (*http.Client, error) {
	timeout, name := otlpEnv("TIMEOUT")
	millis, err := strconv.ParseUint(cmp.Or(timeout, "10000"), 10, 31)
	if err != nil {
		return nil, fmt.Errorf("%s is %q; use a number of milliseconds", name, timeout)
	}
	transport, err := reload.NewTransport(tlsConfig)
	if err != nil {
		return nil, err
	}
	return &http.Client{
		Timeout:   time.Duration(millis) * time.Millisecond,
		Transport: transport,
		// A redirect would pass API keys to another host.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}, nil
}

func tlsConfig() (_ *tls.Config, err error) {
	config := &tls.Config{}
	if file, name := otlpEnv("CERTIFICATE"); file != "" {
		if config.RootCAs, err = reload.Authorities(file); err != nil {
			return nil, fmt.Errorf("%s must name a PEM file: %w", name, err)
		}
	}
	if file, name := otlpEnv("CLIENT_CERTIFICATE"); file != "" {
		key, keyName := otlpEnv("CLIENT_KEY")
		if config.Certificates, err = reload.KeyPair(file, key); err != nil { // not wrapped: it would quote a key that was given in place of a path
			return nil, fmt.Errorf("%s and %s must name readable PEM files with a certificate and its key", name, keyName)
		}
	}
	return config, nil
}
