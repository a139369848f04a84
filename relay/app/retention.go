package app

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/postrider/postrider/relay/internal/db/dburl"
	"github.com/postrider/postrider/relay/internal/ops/verify"
	"github.com/postrider/postrider/relay/internal/retention"
	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/store"
)

const (
	retentionRetry    = 10 * time.Second
	retentionReminder = 10 * time.Minute // between log lines for the same error
	tableSizeInterval = 30 * time.Second
)

// startRetention prunes and measures the table until stop is called. Its failures never affect relaying.
func (a *app) startRetention(ctx context.Context, outbox store.Outbox) (stop func()) {
	job := retentionJob{app: a, outbox: outbox}
	var wait time.Duration
	if a.o.UntilDrained { // a short run could end before a pass in the background does
		wait = job.step(ctx)
	}
	return background(ctx, func(ctx context.Context) {
		for sleep(ctx, wait); ctx.Err() == nil; sleep(ctx, wait) {
			wait = job.step(ctx)
		}
	}, func(ctx context.Context) {
		if a.metricsExposed.wait(ctx) {
			for ; ctx.Err() == nil; sleep(ctx, share.Interval(ctx, tableSizeInterval)) {
				size, err := outbox.Queue().TableBytes(ctx)
				a.metrics.SetTableSize(size, err == nil)
			}
		}
	})
}

type retentionJob struct {
	*app
	outbox   store.Outbox
	pruner   *retention.Pruner
	failure  string
	loggedAt time.Time
	deleted  bool // a pass has removed rows
}

// step makes one pass and returns the time until the next.
func (j *retentionJob) step(ctx context.Context) time.Duration {
	if j.pruner == nil || j.pruner.Idle() { // the table may have been partitioned since
		pruner, err := j.outbox.Pruner(ctx, store.PruneOptions{Logger: j.log, Background: !j.o.UntilDrained, Find: verify.Finder(j.cfg)})
		if err != nil {
			return j.failed(ctx, err)
		}
		if j.pruner = pruner; pruner.Idle() {
			return pruner.Interval()
		}
	}
	done := share.Turn(ctx, "retention "+dburl.Scope(j.cfg.StoreURL()))
	result, err := j.pruner.Run(ctx, retention.Options{Background: true, Progress: j.metrics.Pruned})
	done()
	j.logPruned(ctx, result.Rows)
	if err != nil && !errors.Is(err, retention.ErrBusy) {
		return j.failed(ctx, err)
	}
	j.metrics.RetentionRan(err == nil && !result.More)
	if err == nil && j.failure != "" {
		j.failure = ""
		j.log.Info("retention recovered")
	}
	if result.More {
		return time.Second
	}
	return j.pruner.Interval()
}

// logPruned makes the first deletion visible at the default level: it may be years of history.
func (j *retentionJob) logPruned(ctx context.Context, rows int64) {
	if rows == 0 {
		return
	}
	level := slog.LevelInfo
	if j.deleted {
		level = slog.LevelDebug
	}
	j.deleted = true
	r := j.cfg.Retention
	j.log.Log(ctx, level, "retention deleted expired rows", "rows", rows, "table", j.cfg.Outbox.Table,
		"mode", r.Mode, "retention_sent", r.Sent.String(), "retention_dead", r.Dead.String())
}

func (j *retentionJob) failed(ctx context.Context, err error) time.Duration {
	if ctx.Err() != nil {
		return 0
	}
	if j.cfg.Retention.Sent > 0 || j.cfg.Retention.Dead > 0 || j.pruner != nil && !j.pruner.Idle() {
		j.metrics.RetentionRan(false)
	}
	if err.Error() != j.failure || time.Since(j.loggedAt) > retentionReminder {
		j.failure, j.loggedAt = err.Error(), time.Now()
		j.log.Warn("retention failed; relaying continues", "error", j.failure)
	}
	return retentionRetry
}
