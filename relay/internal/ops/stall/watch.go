package stall

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	stallInterval = 5 * time.Second
	// Among several outboxes the search is rarer, and rarer still for one that is idle or sending without errors.
	// So it is on a standby of the lane group, since the relays with lanes search too.
	sharedStallInterval = 15 * time.Second
	calmStallInterval   = time.Minute
)

// Watcher reports a running relay's stalls. A standby does too, since the active relay may be the cause.
type Watcher struct {
	*Detector // It outlives each engine.
	Limit     time.Duration
	Queue     store.Queue
	UnreadLog func() []store.Work
	Idle      func() bool
	StandsBy  func() bool
	Condition *condition.Tracker
	Log       *slog.Logger
	Shared    *share.Set
}

// Run watches until ctx ends.
func (w *Watcher) Run(ctx context.Context) {
	var queued []store.Work
	var stalled bool
	shared, interval, first := w.Shared != nil, stallInterval, time.Second
	if shared {
		interval, first = sharedStallInterval, sharedStallInterval
	}
	for began, pause := time.Now(), first; task.Sleep(ctx, pause); {
		if !stalled && time.Since(began) < calmStallInterval && (shared && w.calm() || w.StandsBy()) {
			queued = nil // too old to stand in for a scan that fails
			continue
		}
		began = time.Now()
		within, cancel := context.WithTimeout(ctx, stallInterval)
		work, err := store.QueuedWork(within, w.Queue)
		if cancel(); err == nil { // otherwise the last answer stands; outbox_database_up reports the failure
			queued = work
		}
		if ctx.Err() != nil {
			return
		}
		pause = max(interval, 4*time.Since(began)) // without an index, the search scans the table
		now := w.Condition.Get()
		cause := cmp.Or(causeOf(now.Status()), now.In(condition.Waiting))
		verdict := w.Observe(time.Now(), w.Limit, append(w.UnreadLog(), queued...), cause)
		if w.Condition.SetStalled(verdict); verdict != "" && !stalled {
			w.Log.Warn("the outbox is stalled", "reason", verdict)
		} else if verdict == "" && stalled {
			w.Log.Info("the outbox is no longer stalled")
		}
		stalled = verdict != ""
	}
}

// calm reports whether the outbox is idle, or has sent something lately, and has no errors.
func (w *Watcher) calm() bool {
	s := w.Condition.Get().Engine
	sending := time.Since(s.LastAck) < sharedStallInterval
	return (sending || w.Idle()) && s.DatabaseTrouble == "" && s.KafkaTrouble == "" && s.UnmarkedDetail == ""
}
