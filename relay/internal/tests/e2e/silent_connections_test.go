package e2e

import (
	"io"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// silenceable drops what is written once silent returns true.
type silenceable struct {
	io.Writer
	silent func() bool
}

func (s silenceable) Write(b []byte) (int, error) {
	if s.silent() {
		return len(b), nil
	}
	return s.Writer.Write(b)
}

func TestSilentConnections_AreReplacedInTime(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	for mode, limit := range map[string]time.Duration{"log-only": 2 * time.Minute, "relay.source=poll": 35 * time.Second} {
		t.Run(mode, func(t *testing.T) {
			onlyOn(t, []string{onMySQL, onPostgres}, func(t *testing.T, r *rig) {
				r.ownTable()
				r.useSettings(mode)
				var failed atomic.Bool
				r.proxyDatabaseWith(func(client, server net.Conn) {
					old := !failed.Load()
					io.Copy(silenceable{client, func() bool { return old && failed.Load() }}, server)
					if old && failed.Load() {
						<-t.Context().Done() // The client does not learn that the server has hung up.
					}
				})
				w := r.startPublishing()
				failed.Store(true)
				began := time.Now()
				w.requirePublishes()
				t.Log("resumed after", time.Since(began))
				require.Less(t, time.Since(began), limit+5*time.Second, "the guaranteed times to notice and to resume")
			})
		})
	}
}
