package partition

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	// DefaultWait is the initial value of Table.Wait.
	DefaultWait = 3 * time.Second
	// LockTimeout bounds a lock request that other sessions could queue behind.
	LockTimeout  = 200 * time.Millisecond
	lockAttempts = 3
)

// ErrBusy means that maintenance gave way to another session and can be repeated later.
var ErrBusy = errors.New("busy")

// These are kinds of ErrBusy.
var (
	ErrLockTimeout = fmt.Errorf("%w (lock timeout)", ErrBusy)
	ErrMaintained  = fmt.Errorf("%w (another process is maintaining it)", ErrBusy)
)

// Poll calls done until it returns true. It returns ErrBusy after t.Wait.
func (t *Table) Poll(ctx context.Context, done func() (bool, error)) error {
	deadline := time.Now().Add(t.Wait)
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		if time.Now().After(deadline) {
			return ErrBusy
		}
		if !task.Sleep(ctx, 150*time.Millisecond) { // INNODB_TRX is refreshed only after 100 ms without a read
			return ctx.Err()
		}
	}
}

// AwaitTransactions waits, without a lock, until the transactions that a query lists now have ended.
// The query returns a transaction key and a process id.
func (t *Table) AwaitTransactions(ctx context.Context, query string, args ...any) error {
	var open map[string]int64
	err := t.Poll(ctx, func() (bool, error) {
		rows, err := db.Querier(t.Conn, context.WithCancel)(ctx, query, args...)
		if err != nil {
			return false, err
		}
		still := map[string]int64{}
		for _, row := range rows {
			if _, known := open[row[0].String]; known || open == nil {
				still[row[0].String] = row.Int(1)
			}
		}
		open = still
		return len(open) == 0, nil
	})
	if errors.Is(err, ErrBusy) {
		return fmt.Errorf("%w (pid %d)", err, slices.Min(slices.Collect(maps.Values(open))))
	}
	return err
}

// RetryLock repeats an attempt that ends in a lock timeout, and lets the queue drain in between.
func RetryLock(ctx context.Context, attempt func() error) error {
	for n := 1; ; n++ {
		if err := attempt(); n == lockAttempts || !errors.Is(err, ErrLockTimeout) {
			return err
		}
		if !task.Sleep(ctx, 2*LockTimeout) {
			return ctx.Err()
		}
	}
}
