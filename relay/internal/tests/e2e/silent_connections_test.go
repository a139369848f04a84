package e2e

import (
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// silenceable drops a server's replies once silent returns true. It lets an open transaction end, which has a longer limit.
type silenceable struct {
	io.Writer
	silent        func() bool
	inTransaction bool
}

func (s *silenceable) Write(b []byte) (int, error) {
	if !s.inTransaction && s.silent() {
		return len(b), nil
	}
	const readyForQuery, mysqlOK = "Z\x00\x00\x00\x05", "\x07\x00\x00\x01\x00" // Both carry the transaction's status.
	if reply, last := string(b), len(b)-1; strings.HasSuffix(reply[:last], readyForQuery) {
		s.inTransaction = b[last] != 'I'
	} else if len(b) == 11 && strings.HasPrefix(reply, mysqlOK) {
		s.inTransaction = b[7]&1 != 0
	}
	return s.Writer.Write(b)
}

func TestSilentConnections_AreReplacedInTime(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	for _, mode := range []string{"log-only", "relay.source=poll"} {
		t.Run(mode, func(t *testing.T) {
			onlyOn(t, []string{onMySQL, onMariaDB, onPostgres}, func(t *testing.T, r *rig) {
				r.ownTable()
				r.useSettings(mode)
				var failed atomic.Bool
				r.proxyDatabaseWith(func(client, server net.Conn) {
					old := !failed.Load()
					io.Copy(&silenceable{Writer: client, silent: func() bool { return old && failed.Load() }}, server)
					if old && failed.Load() {
						<-t.Context().Done() // The client does not learn that the server has hung up.
					}
				})
				w := r.startPublishing()
				limit := 35 * time.Second
				if mode == "log-only" && r.isPostgres() {
					limit = time.Minute
				}
				failed.Store(true)
				began := time.Now()
				w.requirePublishes()
				require.Less(t, time.Since(began), limit+5*time.Second, "the guaranteed times to notice and to resume")
			})
		})
	}
}

func TestSilentConnections_AnIdleLogAndAWaitForALockAreLeftAlone(t *testing.T) {
	tier.Full(t)
	onlyOn(t, []string{onMySQL, onMariaDB, onPostgres}, func(t *testing.T, r *rig) {
		const longerThanTheTimeouts = 33 * time.Second
		r.ownTable()
		r.useLogOnly()
		w := r.startPublishing()
		time.Sleep(longerThanTheTimeouts)
		tx, err := r.db.Begin()
		require.NoError(t, err)
		_, err = tx.Exec("SELECT * FROM outbox_events_parked_state FOR UPDATE")
		require.NoError(t, err)
		w.want.add(r.insert(2, 1))
		time.Sleep(longerThanTheTimeouts)
		require.NoError(t, tx.Rollback())
		w.requirePublishes()
		require.NotRegexp(t, "deadline exceeded|i/o timeout", w.stderr.String())
	})
}
