package txn

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"log/slog"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/postrider/postrider/internal/backlog/failure"
	"github.com/postrider/postrider/internal/base/health"
	"github.com/postrider/postrider/internal/base/wait"
)

// noConnection is a database that gives no new connection.
type noConnection func(context.Context) error

func (f noConnection) Connect(ctx context.Context) (driver.Conn, error) { return nil, f(ctx) }
func (noConnection) Driver() driver.Driver                              { return nil }

func (f noConnection) pool(t *testing.T, stallAfter time.Duration) *Pool {
	db := sql.OpenDB(f)
	t.Cleanup(func() { db.Close() })
	return NewPool(Config{DB: db, StallAfter: stallAfter, Health: &health.Board{}, Log: slog.New(slog.DiscardHandler)})
}

func queues(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }

type noLocks struct{ Subject }

func (noLocks) String() string { return "event" }
func (noLocks) HasLocks() bool { return false }

func TestWatchdog_EndsACommitWithoutLocksOnlyIfTheHostIsUnreachable(t *testing.T) {
	for name, c := range map[string]struct {
		connect noConnection
		ended   bool
	}{
		"a pooler queues the probe": {queues, false},
		"the server refuses it":     {func(context.Context) error { return errors.New("too many connections") }, false},
		"the host is unreachable":   {func(context.Context) error { return &net.OpError{Op: "dial", Err: syscall.EHOSTUNREACH} }, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			c.connect.pool(t, 30*time.Second).Run(t.Context(), noLocks{}, func(ctx context.Context, tx *Tx) error {
				if tx.Enter(failure.Commit); wait.For(ctx.Done(), 5*time.Minute) != c.ended {
					t.Errorf("%s: ended by %v", name, context.Cause(ctx))
				}
				return nil
			})
		})
	}
}

func TestWatchdog_SlowHandlersDoNotProlongAWaitForASilentServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, began := noConnection(queues).pool(t, time.Hour), time.Now()
		result := p.Run(t.Context(), nil, func(ctx context.Context, _ *Tx) error { return p.DB.PingContext(ctx) })
		if !errors.Is(result.Err, failure.ErrSilent) || time.Since(began) != 30*time.Second {
			t.Errorf("%v after %s", result.Err, time.Since(began))
		}
	})
}
