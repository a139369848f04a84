package deploy

import (
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/stretchr/testify/require"
)

// A crash exits with 2, like an invalid configuration, and SIGHUP with 0. So no exit code may prevent a restart.
func TestDeploy_RelayIsRestartedAfterAnyExit(t *testing.T) {
	t.Run("systemd", func(t *testing.T) {
		unit := read(t, "deploy/systemd/postrider.service")
		require.Equal(t, []string{"Restart=always", "RestartSec=5"}, captures(`(?m)^(Restart.*)`, unit))
		require.Regexp(t, `\[Unit\][^\[]*\nStartLimitIntervalSec=0\n`, unit)
	})
	t.Run("docker run", func(t *testing.T) {
		require.Equal(t, []string{"unless-stopped"}, captures(`docker run .*--restart (\S+)`, read(t, guide)))
	})
	t.Run("Compose", func(t *testing.T) {
		var project struct {
			Services map[string]struct{ Restart string }
		}
		require.NoError(t, yaml.Unmarshal([]byte(read(t, "deploy/compose.yaml")), &project))
		require.Equal(t, "unless-stopped", project.Services["relay"].Restart)
		require.Empty(t, project.Services["schema"].Restart, "the relays wait for it to finish")
	})
}
