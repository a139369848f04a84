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
	silent        func(reply []byte) bool
	inTransaction bool
}

func (s *silenceable) Write(b []byte) (int, error) {
	if !s.inTransaction && s.silent(b) {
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

// silenceDatabaseOnce stands in for a failover. When failed returns true, the open connections hear nothing more, and new ones work.
func (r *rig) silenceDatabaseOnce(failed func(reply []byte) bool) {
	if !r.isPostgres() {
		r.url += "?tls=false" // The proxy must be able to read the replies.
	}
	r.proxyDatabaseWith(func(client, server net.Conn) {
		old := !failed(nil)
		io.Copy(&silenceable{Writer: client, silent: func(reply []byte) bool { return old && failed(reply) }}, server)
		if old && failed(nil) {
			<-r.t.Context().Done() // The client does not learn that the server has hung up.
		}
	})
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
				r.silenceDatabaseOnce(func([]byte) bool { return failed.Load() })
				w := r.startPublishing()
				if mode == "log-only" {
					// The first events may have come from the snapshot, and a log that is still being opened has a longer limit.
					w.awaitLog(readingLog)
					w.requirePublishes()
				}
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

// resumesBinlog recognizes the reply to a request for the binlog after a set of GTIDs: a rotate event that points to the
// start of a file. The relay's check of its privileges gets a rotate event too, but that one points to the end of the log.
func resumesBinlog(reply []byte) bool {
	const (
		headerAt, header = 3, "\x01\x00\x00\x00\x00\x00\x04" // These are packet 1, OK, a timestamp of zero and the event's type.
		offsetAt, offset = 24, "\x04\x00\x00\x00\x00\x00\x00\x00"
	)
	return len(reply) > offsetAt && strings.HasPrefix(string(reply[headerAt:]), header) && strings.HasPrefix(string(reply[offsetAt:]), offset)
}

func TestSilentConnections_ABinlogThatIsBeingOpenedIsGivenAMinute(t *testing.T) {
	tier.Full(t)
	onlyOn(t, []string{onMySQL, onMariaDB}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.useLogOnly()
		w := r.startPublishing()
		require.Zero(t, w.stop())
		var failed atomic.Bool
		r.silenceDatabaseOnce(func(reply []byte) bool {
			if resumesBinlog(reply) {
				failed.Store(true)
			}
			return failed.Load()
		})
		w.process = r.start("run")
		r.await("the relay to open the binlog", failed.Load)
		began := time.Now()
		w.requirePublishes()
		require.Greater(t, time.Since(began), 50*time.Second, "a server may be silent while it searches its binlog")
		require.Less(t, time.Since(began), 65*time.Second, "the guaranteed times to notice and to resume")
	})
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
