package retention

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/task"
)

// ErrBusy means that another relay or command holds the table's retention lock.
var ErrBusy = errors.New("another process is pruning this table")

const (
	pingInterval = 2 * time.Second
	pingTimeout  = 10 * time.Second
)

// AwaitLock is WithLock, but waits for another holder. It calls waiting once if there is one.
func AwaitLock(ctx context.Context, table Table, waiting func(), f func(context.Context) error) error {
	for waiting = sync.OnceFunc(waiting); ; {
		if err := WithLock(ctx, table, f); !errors.Is(err, ErrBusy) {
			return err
		}
		if waiting(); !task.Sleep(ctx, 300*time.Millisecond) {
			return context.Cause(ctx)
		}
	}
}

// WithLock runs f under the table's retention lock, and cancels it if the lock is lost.
func WithLock(ctx context.Context, table Table, f func(context.Context) error) error {
	lock, err := table.LockRetention(ctx)
	switch {
	case diagnosis.As(err) != nil:
		return err
	case err != nil:
		return fmt.Errorf("take the retention lock: %w", err)
	case lock == nil:
		return ErrBusy
	}
	defer lock.Release()
	var pinging sync.WaitGroup
	defer pinging.Wait()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	pinging.Go(func() {
		for task.Sleep(ctx, pingInterval) {
			bounded, done := context.WithTimeout(ctx, pingTimeout)
			if err := lock.Ping(bounded); err != nil {
				cancel(fmt.Errorf("lost the retention lock: %w", err))
			}
			done()
		}
	})
	if err = f(ctx); err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}
