package e2e

import (
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// The relay sees no error then, because its pool replaces the dead connections before it uses them.
func TestReusedRowID_AfterAFailoverThatAFrozenRelayMissed(t *testing.T) {
	reuseIDAfterFailover(t, func(p *process) (resume func()) {
		require.NoError(t, p.Signal(syscall.SIGSTOP))
		return func() { require.NoError(t, p.Signal(syscall.SIGCONT)) }
	})
}
