package binlog

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/task"
)

// Watch needs neither GTIDs nor row metadata. A commit reaches the log shortly before it becomes visible.
func (l *log) Watch(ctx context.Context, ready, inserted func()) error {
	if err := l.check(ctx, false); err != nil {
		return err
	}
	end, _, err := l.status(ctx)
	if err != nil {
		return err
	}
	d, err := l.dumpAt(ctx, end, watchTimeout)
	if err != nil {
		return err
	}
	defer d.close()
	ready()
	return l.supervise(ctx, func(ctx context.Context) error {
		t, err := l.readTransaction(ctx, d, tableState{current: l.name}, visitor{})
		// Any XA commit counts: a needless poll is cheaper than finding its rows.
		if t != nil && (t.outcome == xaCommitted || t.outcome == committed && (t.inserts > 0 || t.statement)) {
			inserted()
		}
		return err
	})
}

// supervise repeats step until it or the monitor fails.
func (l *log) supervise(ctx context.Context, step func(context.Context) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return l.monitor(ctx) })
	g.Go(func() error {
		for {
			if err := step(ctx); err != nil {
				return err
			}
		}
	})
	return g.Wait()
}

// monitor detects what leaves a replication connection open: a revoked privilege or a demoted server.
// Network failures are left to the heartbeat.
func (l *log) monitor(ctx context.Context) error {
	var checked [][]string
	for {
		if !task.Sleep(ctx, 2*time.Second) {
			return ctx.Err()
		}
		if demoted, _ := l.table.Demoted(ctx); demoted {
			return errDemoted
		}
		_ = l.readSemiSync(ctx) // the last answer stands
		grants, err := l.query(ctx, "SHOW GRANTS")
		if err == nil && slices.EqualFunc(grants, checked, slices.Equal) {
			continue
		}
		if err := l.check(ctx, false); err == nil {
			checked = grants
		} else if diagnosis.As(err) != nil || denied(err) {
			return err
		}
	}
}
