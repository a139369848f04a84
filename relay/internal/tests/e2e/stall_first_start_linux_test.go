package e2e

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// The open transaction would hold up other tests' slots, so this one has its own server.
func TestStall_FirstStartBehindAnOpenTransaction(t *testing.T) {
	needPromtool(t)
	eachPair(t, []string{onPostgres}, func(t *testing.T, r *pair) {
		r.useMode("log-only")
		r.set("relay.snapshot", "initial")
		r.ownTable()
		tx, err := r.db.Begin()
		require.NoError(t, err)
		var pid, xid int
		require.NoError(t, tx.QueryRow("SELECT pg_backend_pid(), txid_current()").Scan(&pid, &xid))
		cause := fmt.Sprintf("transaction %d of session %d", xid, pid)
		s := scraper{process: r.start("run")}
		r.insert(1, 1)
		s.requireStalled(cause)
		require.Regexp(t, "stalled +yes +no progress on .*"+cause, r.ok("status", "--set", "http.listen=off"))
		diagnosis, _, _ := r.run("doctor", "--set", "http.listen=off", "--max-age", "1s")
		require.Regexp(t, "events.stalled: .*\n.*"+cause+".*\n  fix +have its owner end it", diagnosis)
		require.NotContains(t, diagnosis, "restart the relays")
		require.NoError(t, tx.Rollback())
		s.requireRecovery()
	})
}
