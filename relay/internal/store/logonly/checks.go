package logonly

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/task"
)

const logCheckTimeout = time.Minute

// CheckTakeover fails if this relay could not read the log from the stored position. It leaves the slot to its holder.
func (l *Reader) CheckTakeover(ctx context.Context) error {
	defer l.Config.Shared.Turn(ctx, "open "+dburl.Scope(l.Config.StoreURL()))()
	if l.streamed.Load() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, logCheckTimeout)
	defer cancel()
	if err := l.Log.Check(ctx, true); err != nil {
		return err
	}
	source, err := store.ShowSource(ctx, l.Config)
	if err == nil && source.State == store.PositionLost {
		return diagnosis.Conflict.New("change log", *source.Error).Then(source.Recovery())
	}
	return err
}

// CheckPrivileges fails only for a missing privilege. The reader reports everything else.
func (l *Reader) CheckPrivileges(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, logCheckTimeout)
	defer cancel()
	if setup := diagnosis.As(l.Log.Check(ctx, true)); setup != nil && setup.Kind == diagnosis.Permission {
		return setup
	}
	return nil
}

func (l *Reader) watchRetainedLog(ctx context.Context) {
	defer l.Metrics.SetRetainedLog(0, false)
	var position *cdc.Position
	var start []store.Work // the first start, while the database holds it up
	askedAt := time.Now()
	for pause := task.FirstWait; task.Sleep(ctx, pause); {
		// A Kafka outage ends the term just when the log starts to pile up, so the last position stays in use.
		status := l.engine.Status()
		position = cmp.Or(status.Position, position)
		var unread []store.Work
		if status.DatabaseTrouble != "" { // unless the log turns out to be read
			unread = []store.Work{{What: "the log"}}
		}
		if l.standby.Load() {
			position = nil
		}
		if position == nil {
			l.Metrics.SetRetainedLog(0, false)
			if !l.standby.Load() && time.Since(askedAt) >= retainedLogInterval {
				within, cancel := context.WithTimeout(ctx, retainedLogInterval)
				start, _ = l.StartWork(within) // outbox_database_up reports a failure.
				askedAt = time.Now()
				cancel()
			}
			if start != nil && !l.standby.Load() {
				unread = start
			}
			l.unread.Store(&unread)
			continue
		}
		within, cancel := context.WithTimeout(ctx, retainedLogInterval)
		lag, err := l.Log.Lag(within, *position)
		cancel()
		if l.Metrics.SetRetainedLog(lag.RetainedBytes, err == nil); err == nil {
			unread = store.UnreadLog(*position, lag)
		} else if len(l.Unread()) > 0 {
			unread = l.Unread()
		}
		l.unread.Store(&unread)
		pause = retainedLogInterval
	}
}

// Unread returns the log that waits. It accepts a nil reader.
func (l *Reader) Unread() []store.Work {
	if l == nil || l.unread.Load() == nil {
		return nil
	}
	return slices.Clone(*l.unread.Load())
}
