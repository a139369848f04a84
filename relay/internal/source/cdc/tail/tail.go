// Package tail drives a polling relay from the database's change log: a commit wakes the poller, and an idle
// table is rarely polled. Rows are still read from the table, so no delivery guarantee depends on the stream.
package tail

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	// idlePoll bounds the delay of what the stream does not announce, such as a row reset with UPDATE.
	idlePoll = 5 * time.Second
	// idleAfter is the time without commits after which the table is checked for unsent rows.
	idleAfter    = 2 * time.Second
	recountEvery = 30 * time.Second

	firstRetry, longestRetry = time.Second, 10 * time.Second
	remindEvery              = 5 * time.Minute
)

var (
	errConnecting  = errors.New("waiting for the log stream to open")
	errEnded       = errors.New("the log stream ended")
	errUnannounced = errors.New("polling found events that the log did not announce (expected after a replay)")
)

// Poller is the part of a engine.Relay that a Follower controls.
type Poller interface {
	SetPollInterval(time.Duration)
	Status() event.Status
}

// Follower keeps a log stream open for one relay. All exported fields but IdleAfter are required.
type Follower struct {
	Watch  func(ctx context.Context, ready, committed func()) error // see cdc.Log
	Counts func(ctx context.Context, bound int) (event.Counts, error)
	Poller Poller
	// Wake must not block. A commit is logged before it is visible, so the first read may miss it; the poller's
	// next reads follow within milliseconds.
	Wake   func()
	Report func(fallback error) // nil while tailing
	Logger *slog.Logger
	// IdleAfter replaces the two seconds without commits after which the poller may be slowed down.
	IdleAfter time.Duration

	interval time.Duration // as configured

	mu        sync.Mutex
	streaming bool
	changes   uint64 // commits, and starts and ends of streams
	idle      bool   // the poller is slowed down
}

// Run follows the log until ctx ends, reopening the stream after any failure.
func (f *Follower) Run(ctx context.Context) {
	f.interval = f.Poller.Status().PollInterval
	f.Report(errConnecting)
	var logged string
	var loggedAt time.Time
	for retry := firstRetry; ; retry = min(2*retry, longestRetry) {
		began := time.Now()
		opened, err := f.stream(ctx)
		if ctx.Err() != nil {
			return
		}
		f.Report(err)
		if opened || err.Error() != logged || time.Since(loggedAt) > remindEvery {
			logged, loggedAt = err.Error(), time.Now()
			f.Logger.Warn("cannot tail the log; falling back to polling", "error", err, "poll_interval", f.interval.String())
		}
		if opened && time.Since(began) > longestRetry {
			retry = firstRetry
		}
		if !task.Sleep(ctx, retry) {
			return
		}
	}
}

// stream follows one stream and returns why it ended.
func (f *Follower) stream(ctx context.Context) (opened bool, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	var pacing sync.WaitGroup
	pacing.Go(func() { cancel(f.pace(ctx)) })
	err = f.Watch(ctx, func() {
		opened = true
		f.changed(true)
		f.Report(nil)
		f.Logger.Info("tailing the log")
	}, func() { f.changed(true) })
	cancel(cmp.Or(err, errEnded))
	if opened {
		f.changed(false)
	}
	pacing.Wait()
	return opened, context.Cause(ctx)
}

// changed restores the configured poll interval, or without a stream the relay's own pace, and polls now.
func (f *Follower) changed(streaming bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.streaming, f.idle = streaming, false
	f.changes++
	if streaming {
		f.Poller.SetPollInterval(f.interval)
	} else {
		f.Poller.SetPollInterval(0)
	}
	f.Wake()
}

// pace slows the poller down while every row is settled. Retries, scheduled rows, expiring claims and repairs
// become due without an insert, so any unsent row keeps the configured interval.
func (f *Follower) pace(ctx context.Context) error {
	var seen uint64
	var lastAck, countedAt time.Time
	for task.Sleep(ctx, cmp.Or(f.IdleAfter, idleAfter)) {
		status := f.Poller.Status()
		published := !status.LastAck.Equal(lastAck)
		f.mu.Lock()
		idle, busy := f.idle, !f.streaming || f.changes != seen
		seen, lastAck = f.changes, status.LastAck
		f.mu.Unlock()
		switch {
		case idle && published:
			return errUnannounced // reopening repeats the start-up checks
		case busy || published || !status.Active || status.InFlight > 0:
			countedAt = time.Time{}
		case !idle && time.Since(countedAt) >= recountEvery:
			countedAt = time.Now()
			if f.settled(ctx) {
				f.slowDown(seen)
			}
		}
	}
	return nil
}

func (f *Follower) settled(ctx context.Context) bool {
	n, err := f.Counts(ctx, 1)
	none := event.Count{Exact: true}
	return err == nil && n.New == none && n.Scheduled.Value == 0 && n.Sending == none && n.Failed == none && n.Dead == none
}

// slowDown does nothing if there was a change while the rows were counted.
func (f *Follower) slowDown(seen uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.changes == seen {
		f.idle = true
		f.Poller.SetPollInterval(max(f.interval, idlePoll))
		f.Logger.Debug("the outbox is idle; polling less often")
	}
}
