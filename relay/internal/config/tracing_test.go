package config_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
)

func TestLoad_RejectsBadTracingEndpoint(t *testing.T) {
	t.Parallel()
	for endpoint, remedy := range map[string]string{
		"collector:4318":                "http://collector:4318",
		"grpc://collector":              "http://collector:4318",
		"https://me:hunter2@collector":  "OTEL_EXPORTER_OTLP_HEADERS",
		"https://collector?key=hunter2": "OTEL_EXPORTER_OTLP_HEADERS",
	} {
		_, problems := load(t, "", config.Options{Environ: []string{"POSTRIDER_TRACING_ENDPOINT=" + endpoint}})
		require.Contains(t, problems, remedy)
		require.NotContains(t, problems, "hunter2")
	}
}
