package relay

import (
	"context"
	"time"
)

// minPause is the shortest time between reads that do not fill their batches, so under load the table is polled every few
// milliseconds. The pause doubles up to the poll interval, but only after shortPauses: at a few hundred events a second
// a single empty read is chance, and the next events would wait for the longer pause.
const (
	minPause    = 2 * time.Millisecond
	shortPauses = 4
)

// With Options.AdaptivePolling an event is likely to follow another, so the idle pause is a fraction of the time since
// the last one. It is also a multiple of the time that an empty read takes, which bounds the load on any database.
const (
	minAdaptive = 30 * time.Millisecond
	idleShare   = 25
	readShare   = 20
)

// sendWait bounds the wait for a batch to be sent, since other flows and lanes must not wait for a slow one.
const sendWait = 20 * time.Millisecond

// waitForNextRead follows a read without events. It pauses, for longer the longer the table is idle, or until Wake.
func (p *poller) waitForNextRead(ctx context.Context) {
	if !p.more {
		p.sleep(ctx, p.nextPause())
	}
}

// waitForSend follows a read with events, and returns at once if that left a backlog. Otherwise the next read begins when a
// flow is free: what an earlier one found would only wait in a queue, and miss the events that commit meanwhile. Wake does
// not end this wait, since it comes with every commit.
func (p *poller) waitForSend(ctx context.Context) {
	if p.more {
		return
	}
	select {
	case <-ctx.Done():
	case <-p.sent:
	case <-time.After(sendWait):
	}
	if rest := max(p.spacing, minPause) - time.Since(p.foundAt); rest > 0 {
		select {
		case <-ctx.Done():
		case <-time.After(rest):
		}
	}
}

// nextPause counts a pause and returns its length.
func (p *poller) nextPause() time.Duration {
	p.pauses = min(p.pauses+1, 1000)
	doubled := min(max(p.pauses-shortPauses, 0), 20)
	return min(minPause<<doubled, p.idlePause())
}

func (p *poller) idlePause() time.Duration {
	if !p.adaptive || p.override.Load() > 0 {
		return p.longestPause()
	}
	return min(max(minAdaptive, time.Since(p.foundAt)/idleShare, readShare*p.emptyRead), p.interval)
}

// measure records a successful read that began at the given time.
func (p *poller) measure(began time.Time, events int) {
	if events > 0 {
		p.pauses, p.foundAt = 0, began
	} else {
		p.emptyRead += (time.Since(began) - p.emptyRead) / 8
	}
}

func (p *poller) longestPause() time.Duration {
	if d := p.override.Load(); d > 0 {
		return time.Duration(d)
	}
	return p.interval
}

// backOff waits after a failed read.
func (p *poller) backOff(ctx context.Context) {
	p.sleep(ctx, p.errorDelay.next())
}

func (p *poller) sleep(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
	case <-t.C:
	case <-p.wake:
		p.pauses = 0
	}
}
