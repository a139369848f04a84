package retention

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/observe/metrics"
	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	retentionRetry    = 10 * time.Second
	retentionReminder = 10 * time.Minute // between log lines for the same error
	cascadeInterval   = 2 * time.Second
)

// Job is a relay's pruning in the background. Its failures never affect relaying.
type Job struct {
	Config  *config.Config
	Open    func(context.Context) (*Pruner, error)
	Metrics *metrics.Metrics
	Log     *slog.Logger
	Shared  *share.Set

	pruner   *Pruner
	failure  string
	loggedAt time.Time
	deleted  bool // a pass has removed rows
}

// Step makes one pass and returns the time until the next.
func (j *Job) Step(ctx context.Context) time.Duration {
	if j.pruner == nil || j.pruner.Idle() { // the table may have been partitioned since
		pruner, err := j.Open(ctx)
		if err != nil {
			return j.failed(ctx, err)
		}
		if j.pruner = pruner; pruner.Idle() {
			return pruner.Interval()
		}
	}
	done := j.Shared.Turn(ctx, "retention "+dburl.Scope(j.Config.StoreURL()))
	result, err := j.pruner.Run(ctx, Options{Background: true, Progress: j.Metrics.Pruned})
	done()
	j.logPruned(ctx, result.Rows)
	if err != nil && !errors.Is(err, ErrBusy) {
		return j.failed(ctx, err)
	}
	j.Metrics.RetentionRan(err == nil && !result.More)
	if err == nil && j.failure != "" {
		j.failure = ""
		j.Log.Info("retention recovered")
	}
	if result.More {
		return time.Second
	}
	return j.pruner.Interval()
}

// logPruned makes the first deletion visible at the default level: it may be years of history.
func (j *Job) logPruned(ctx context.Context, rows int64) {
	if rows == 0 {
		return
	}
	level := slog.LevelInfo
	if j.deleted {
		level = slog.LevelDebug
	}
	j.deleted = true
	r := j.Config.Retention
	j.Log.Log(ctx, level, "retention deleted expired rows", "rows", rows, "table", j.Config.Outbox.Table,
		"mode", r.Mode, "retention_sent", r.Sent.String(), "retention_dead", r.Dead.String())
}

func (j *Job) failed(ctx context.Context, err error) time.Duration {
	if ctx.Err() != nil {
		return 0
	}
	if j.Config.Retention.Sent > 0 || j.Config.Retention.Dead > 0 || j.pruner != nil && !j.pruner.Idle() {
		j.Metrics.RetentionRan(false)
	}
	if err.Error() != j.failure || time.Since(j.loggedAt) > retentionReminder {
		j.failure, j.loggedAt = err.Error(), time.Now()
		j.Log.Warn("retention failed; relaying continues", "error", err)
	}
	return retentionRetry
}

// CascadeGuard returns a guard that fails if a foreign key or trigger appears that would make after_send: delete remove other
// rows. It returns nil in the other modes, since a Job checks before each pass.
func CascadeGuard(ctx context.Context, cfg *config.Config, table Table, log *slog.Logger) task.Guard {
	if Deletes(cfg) {
		if warning := table.SQL().HiddenCascades(ctx); warning != nil {
			log.Warn("outbox table warning", "warning", warning)
		}
	}
	if cfg.Relay.AfterSend != "delete" {
		return nil
	}
	return func(ctx context.Context) error {
		for task.Sleep(ctx, cascadeInterval) {
			if err := table.SQL().CheckCascade(ctx); diagnosis.As(err) != nil {
				return err
			}
		}
		return nil
	}
}
