// Package tablewatch has a running relay's checks of its table. They only warn and measure.
package tablewatch

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/observe/metrics"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	zoneCheckInterval = 5 * time.Second
	countInterval     = 30 * time.Second
	idOrderSample     = 200
	manyScheduled     = 10_000 // So many may delay the other events noticeably.
)

// Watcher checks one table. Its methods may run beside each other.
type Watcher struct {
	Config  *store.Target
	Outbox  store.Outbox
	Metrics *metrics.Metrics
	Log     *slog.Logger
	Unknown *atomic.Int64 // It is the latest result of CountUnknown.

	cannotCount bool
}

// WatchTimeZone warns once if the table's times seem to be in another zone. It keeps checking, because
// the first rows may arrive after the start.
func (w *Watcher) WatchTimeZone(ctx context.Context) {
	interval := zoneCheckInterval
	if w.Config.Shared != nil {
		interval = time.Minute
	}
	for previous := ""; ctx.Err() == nil; task.Sleep(ctx, interval) {
		found, marker, err := w.Outbox.Queue().DiagnoseTimeZone(ctx, previous)
		if err != nil { // the poller reports database errors
			w.Log.Debug("time zone check failed", "error", err)
		} else if found != nil {
			w.Log.Warn("outbox table warning", "warning", found)
			return
		}
		previous = marker
	}
}

// CheckIDOrder warns once if the ids of a table that is not Postrider's own seem to be allocated in blocks.
func (w *Watcher) CheckIDOrder(ctx context.Context) {
	if !ops.OrdersByIDAlone(&w.Config.Config, w.Outbox.Queue().SQL()) {
		return
	}
	rows, _ := w.Outbox.Queue().SQL().Newest(ctx, event.Filter{Limit: idOrderSample}) // The poller reports database errors.
	if problem := ops.IDBlocks(w.Outbox.Queue().SQL(), rows); problem != "" {
		w.Log.Warn("outbox table warning", "warning", problem+"; "+ops.FixIDBlocks)
	}
}

// AdviseScheduleIndex warns once if many scheduled events wait in a table that lacks the index for them.
func (w *Watcher) AdviseScheduleIndex(ctx context.Context) {
	if w.Outbox.Queue().SQL().ScheduleIndex == nil {
		return
	}
	if n, err := w.Outbox.Queue().Counts(ctx, manyScheduled); err == nil && n.Scheduled.Value >= manyScheduled {
		w.Log.Warn("many scheduled events can delay the others", "fix", diagnosis.Say("if they do, create the index that ").Run("postrider doctor").Say(" prints"))
	}
}

// CountUnknown reports rows with an unknown status, which no scan of the relay sees. It returns the time until the next count.
func (w *Watcher) CountUnknown(ctx context.Context) time.Duration {
	n, err := w.Outbox.CountUnknown(ctx)
	if err == nil {
		if before := w.Unknown.Swap(n.Value); n.Value > 0 && n.Value != before {
			w.Log.Warn("rows with an unknown status are not sent, and do not hold back their keys", "rows", n.Value, "exact", n.Exact,
				"fix", diagnosis.Say("run ").Run("postrider events list --status UNKNOWN").Say(", then correct the rows or outbox.states"))
		}
		w.Metrics.SetUnknownStatus(n.Value)
	} else if !w.cannotCount && ctx.Err() == nil {
		w.Log.Warn("cannot check for rows with an unknown status", "error", err)
	}
	w.cannotCount = err != nil
	return w.Config.Shared.Interval(countInterval)
}

// MeasureSize sets the metric of the table's size, and returns the time until the next measurement.
func (w *Watcher) MeasureSize(ctx context.Context) time.Duration {
	size, err := w.Outbox.Queue().TableBytes(ctx)
	w.Metrics.SetTableSize(size, err == nil)
	return w.Config.Shared.Interval(countInterval)
}
