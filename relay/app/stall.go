package app

import (
	"context"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/api"
	"github.com/postrider/postrider/relay/internal/ops/stall"
	"github.com/postrider/postrider/relay/internal/store"
)

const (
	stallInterval     = 5 * time.Second
	idleStallInterval = time.Minute // finds rows that were made due without an insert
)

// watchStall reports a stall until stop is called. A standby does too, since the active relay may be the cause.
// reader is nil in the marking modes.
func (a *app) watchStall(ctx context.Context, queue store.Queue, reader *logReader) (stop func()) {
	return background(ctx, func(ctx context.Context) {
		var queued []store.Work
		var stalled bool
		var began time.Time
		for pause := time.Second; sleep(ctx, pause); {
			if a.idle.Load() && !stalled && len(queued) == 0 && time.Since(began) < idleStallInterval {
				continue
			}
			began = time.Now()
			within, cancel := context.WithTimeout(ctx, stallInterval)
			work, err := store.QueuedWork(within, queue)
			if cancel(); err == nil { // otherwise the last answer stands; outbox_database_up reports the failure
				queued = work
			}
			pause = max(stallInterval, 4*time.Since(began)) // without an index, the search scans the table
			s := a.server.Status()
			cause := stall.Cause(s.StandbyFor, s.DatabaseTrouble, s.KafkaTrouble, s.UnmarkedDetail, waitingFor(s))
			verdict := a.stalls.Observe(time.Now(), stall.Limit(a.cfg), append(reader.unreadLog(), queued...), cause)
			if a.metrics.SetStalled(verdict); verdict != "" && !stalled {
				a.log.Warn("the outbox is stalled", "reason", verdict)
			} else if verdict == "" && stalled {
				a.log.Info("the outbox is no longer stalled")
			}
			stalled = verdict != ""
		}
	})
}

func waitingFor(s api.RelayStatus) string {
	if strings.HasPrefix(s.State, "waiting for ") {
		return s.State
	}
	return ""
}
