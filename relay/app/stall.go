package app

import (
	"context"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/api"
	"github.com/postrider/postrider/relay/internal/ops/stall"
	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/store"
)

const (
	stallInterval = 5 * time.Second
	// Among several outboxes the search is rarer, and rarer still for one that is idle or sending without errors.
	// So it is on a standby of the lane group, since the relays with lanes search too.
	sharedStallInterval = 15 * time.Second
	calmStallInterval   = time.Minute
)

// watchStall reports a stall until stop is called. A standby does too, since the active relay may be the cause.
// reader is nil in the marking modes.
func (a *app) watchStall(ctx context.Context, queue store.Queue, reader *logReader, lanes *ownedLanes) (stop func()) {
	return background(ctx, func(ctx context.Context) {
		var queued []store.Work
		var stalled bool
		shared, interval, first := share.From(ctx) != nil, stallInterval, time.Second
		if shared {
			interval, first = sharedStallInterval, sharedStallInterval
		}
		for began, pause := time.Now(), first; sleep(ctx, pause); {
			if !stalled && time.Since(began) < calmStallInterval && (shared && a.calm() || lanes.standsBy()) {
				queued = nil // too old to stand in for a scan that fails
				continue
			}
			began = time.Now()
			within, cancel := context.WithTimeout(ctx, stallInterval)
			work, err := store.QueuedWork(within, queue)
			if cancel(); err == nil { // otherwise the last answer stands; outbox_database_up reports the failure
				queued = work
			}
			if ctx.Err() != nil {
				return
			}
			pause = max(interval, 4*time.Since(began)) // without an index, the search scans the table
			s := a.server.Status()
			cause := stall.Cause(s.StandbyFor, s.DatabaseTrouble, s.KafkaTrouble, s.UnmarkedDetail, waitingFor(s))
			verdict := a.stalls.Observe(time.Now(), stall.Limit(&a.cfg.Config), append(reader.unreadLog(), queued...), cause)
			if a.metrics.SetStalled(verdict); verdict != "" && !stalled {
				a.log.Warn("the outbox is stalled", "reason", verdict)
			} else if verdict == "" && stalled {
				a.log.Info("the outbox is no longer stalled")
			}
			stalled = verdict != ""
		}
	})
}

// calm reports whether the outbox is idle, or has sent something lately, and has no errors.
func (a *app) calm() bool {
	s := a.server.Status()
	sending := s.LastAck != nil && time.Since(*s.LastAck) < sharedStallInterval
	return (sending || a.idle.Load()) && s.DatabaseTrouble == "" && s.KafkaTrouble == "" && s.UnmarkedDetail == ""
}

func waitingFor(s api.RelayStatus) string {
	if strings.HasPrefix(s.State, "waiting for ") {
		return s.State
	}
	return ""
}
