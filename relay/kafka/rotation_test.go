package kafka

import (
	"log/slog"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
)

func TestRotation_KeepsTheLastValidCredentials(t *testing.T) {
	t.Parallel()
	props := properties("a:1", "security.protocol", "SASL_SSL", "sasl.mechanism", "PLAIN", "sasl.username", "old", "sasl.password", "p")
	var log lines
	cfg := parsed(t, props)
	cfg = cfg.WithReload(func() (map[string]string, error) { return props, nil }, slog.New(slog.NewTextHandler(&log, nil)))
	props["sasl.username"] = "new"
	require.Equal(t, "User:new", cfg.Principal())
	props["security.protocol"] = "PLAINTEXT"
	require.Equal(t, "User:new", cfg.Principal())
	require.True(t, log.has("restart to apply it"))
}

func TestRotation_GroupWaitsForTheNewPassword(t *testing.T) {
	t.Parallel()
	g := &Group{lend: &Sink{}, log: slog.New(slog.DiscardHandler), fatal: make(chan error, 1),
		refusedSince: time.Now().Add(-time.Hour), refusedAt: time.Now()}
	manageHook{g}.OnGroupManageError(kerr.SaslAuthenticationFailed)
	require.Empty(t, g.fatal)
}
