package kafka

import (
	"log/slog"
	"testing"
	"testing/synctest"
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
	synctest.Test(t, func(t *testing.T) {
		cfg := new(Config).WithReload(func() (map[string]string, error) { return nil, nil }, nil)
		g := &Group{lend: &Sink{cfg: cfg}, log: slog.New(slog.DiscardHandler), fatal: make(chan error, 1)}
		for range rotationGrace/time.Second + 1 {
			require.Empty(t, g.fatal)
			manageHook{g}.OnGroupManageError(kerr.SaslAuthenticationFailed)
			time.Sleep(time.Second)
		}
		require.Len(t, g.fatal, 1)
	})
}
