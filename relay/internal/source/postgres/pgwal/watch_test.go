package pgwal

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/task"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const temporarySlots = " FROM pg_replication_slots WHERE slot_name LIKE '$slot%'"

// watch returns once a commit has been reported.
func (r *rig) watch(l *walLog) (ended chan error) {
	ctx, cancel := context.WithCancel(r.ctx)
	r.Cleanup(cancel)
	ended, called := make(chan error, 1), make(chan struct{}, 1)
	go func() { ended <- l.Watch(ctx, func() { task.Signal(called) }, func() { task.Signal(called) }) }()
	wait := func() {
		select {
		case <-called:
		case err := <-ended:
			r.Fatal(err)
		}
	}
	wait()
	r.exec(insert(1, 3))
	wait()
	return ended
}

func TestWatchRetainsNothingAndNoticesChanges(t *testing.T) {
	eachServer(t, plainTable+" PARTITION BY LIST (k); CREATE TABLE a PARTITION OF outbox DEFAULT", func(r *rig) {
		ended := r.watch(r.log())
		r.exec("CREATE TABLE busy AS SELECT 1")
		r.await("SELECT confirmed_flush_lsn >= '" + r.value("pg_current_wal_flush_lsn()") + "'" + temporarySlots)
		r.exec("DROP PUBLICATION $slot")
		require.ErrorContains(r, <-ended, "publication")

		ended = r.watch(r.log())
		r.exec("SELECT pg_terminate_backend(active_pid)" + temporarySlots)
		require.Error(r, <-ended)

		r.useNewRole("REPLICATION; GRANT USAGE ON SCHEMA $name TO $name")
		ended = r.watch(r.log())
		r.exec("ALTER ROLE $name NOREPLICATION")
		r.fix(<-ended, "REPLICATION")
		r.await("SELECT count(*) = 0" + temporarySlots)
	})
}

func TestWatchCanceledBehindAnOpenTransactionLeavesNoSlot(t *testing.T) {
	eachServer(t, plainTable, func(r *rig) {
		r.execOn(r.connect(), "BEGIN", insert(1, 1))
		ctx, cancel := context.WithCancel(r.ctx)
		l, ended := r.log(), make(chan error, 1)
		go func() { ended <- l.Watch(ctx, func() {}, func() {}) }()
		r.await("SELECT count(*) = 1" + temporarySlots)
		r.exec(insert(2, 2)) // writers do not wait for the slot
		cancel()
		require.ErrorIs(r, <-ended, context.Canceled)
		r.await("SELECT count(*) = 0" + temporarySlots)
	})
}

// lossyConn discards what the server sends once it is cut.
type lossyConn struct {
	net.Conn
	cut *atomic.Bool
}

func (c lossyConn) Read(p []byte) (int, error) {
	for {
		if n, err := c.Conn.Read(p); err != nil || !c.cut.Load() {
			return n, err
		}
	}
}

func TestWatchNoticesASilentConnection(t *testing.T) {
	tier.Full(t)
	eachServer(t, plainTable, func(r *rig) {
		var cut atomic.Bool
		l := r.log()
		dial := l.access.Config.DialFunc
		l.access.Config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			return lossyConn{conn, &cut}, err
		}
		ended := r.watch(l)
		cut.Store(true)
		require.ErrorContains(r, <-ended, "silent")
	})
}
