package engine

import (
	"context"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/task"
)

// minPause is the shortest time between reads that do not fill their batches. A series of pauses doubles up to the poll
// interval, but only after equalPauses: a single empty read is chance, and the next events would wait for the longer pause.
const (
	minPause    = 2 * time.Millisecond
	equalPauses = 4
)

// With Options.AdaptivePolling an event is likely to follow another, so the idle pause is a fraction of the time since
// the last one. It is also a multiple of the time that an empty read takes, which bounds the load on any database.
// That multiple is smaller for activeFor after an event, when a read is likely to find the next.
const (
	minAdaptive = 5 * time.Millisecond
	idleShare   = 25
	readShare   = 20
	activeShare = 8
	activeFor   = 500 * time.Millisecond
)

// maxExpectingPause bounds the first pause while events are expected that nothing will announce.
const maxExpectingPause = 30 * time.Millisecond

// A commit that is found more than promptPauses after its announcement has probably waited for a standby. For lagMemory after
// that, every announcement is followed up, whatever it finds.
const (
	promptPauses = 2
	lagMemory    = time.Second
)

// maxFirstPause keeps a long poll interval from delaying the retry of an event that has just been read.
const maxFirstPause = 500 * time.Millisecond

// The log does not announce that an event has come due. For dueMemory after one has, others are expected between the commits.
const dueMemory = time.Minute

// wakeBuffer lets the reader tell one call of Wake from several.
const wakeBuffer = 2

// sendWait bounds the wait for a batch to be sent, since other flows and lanes must not wait for a slow one.
const sendWait = 20 * time.Millisecond

// waitForNextRead follows a read without events. It pauses, for longer the longer the table is idle, or until Wake.
func (p *poller) waitForNextRead(ctx context.Context) {
	if !p.more {
		p.sleep(ctx, p.nextPause())
	}
}

// waitForSend follows a read with events, and returns at once if that left a backlog. Otherwise the next read waits until a
// flow is free: what an earlier one found would only wait in a queue, and miss the events that commit meanwhile. Wake does
// not end that wait, since it comes with every commit, but it ends the rest of the first pause.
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
		task.Sleep(ctx, rest)
	}
	if rest := p.nextPause() - time.Since(p.foundAt); rest > 0 {
		p.sleep(ctx, rest)
	}
}

// nextPause counts a pause and returns its length.
func (p *poller) nextPause() time.Duration {
	p.pauses = min(p.pauses+1, 1000)
	doubled := min(max(p.pauses-equalPauses, 0), 20)
	return min(max(p.firstPause, minPause)<<doubled, p.idlePause())
}

func (p *poller) idlePause() time.Duration {
	if !p.adaptive || p.override.Load() > 0 {
		return p.longestPause()
	}
	idle, share := time.Since(p.foundAt), time.Duration(readShare)
	if idle < activeFor {
		share = activeShare
	}
	return min(max(minAdaptive, idle/idleShare, share*p.emptyRead), p.interval)
}

// measure records a successful read that began at the given time. If it has events, a new series of pauses begins.
func (p *poller) measure(began time.Time, evs []*tracked) {
	if len(evs) == 0 {
		p.emptyRead += (time.Since(began) - p.emptyRead) / 8
		return
	}
	gap := began.Sub(p.foundAt)
	if p.wakes > 0 && p.pauses > promptPauses {
		p.laggedAt = began
	}
	asAnnounced := p.wakes == 1 && began.Sub(p.laggedAt) > lagMemory
	p.pauses, p.wakes, p.foundAt = 0, 0, began
	switch {
	case slices.ContainsFunc(evs, cameDue): // No commit explains these, and others may come due just after them.
		p.firstPause, p.cameDueAt = minPause, began
	case p.override.Load() <= 0: // Nothing announces commits, so the table is read about twice as often as events arrive.
		p.firstPause = min(gap/time.Duration(2*len(evs)), maxExpectingPause)
	case asAnnounced:
		// The one commit that was announced has been found. If commits become visible more slowly than they arrive, it was
		// really the one before, so the table is read again once the next announcement is overdue.
		p.firstPause, p.pauses = 2*min(gap, maxFirstPause/2), equalPauses-1
		if began.Sub(p.cameDueAt) < dueMemory {
			p.firstPause = min(p.firstPause, maxExpectingPause)
		}
	default: // There were several commits, or they are slow to become visible, so the last may still be missing.
		p.firstPause = minPause
	}
}

// cameDue reports whether an event is a retry or was scheduled.
func cameDue(e *tracked) bool { return e.RetryCount > 0 || !e.NotBefore.IsZero() }

// woken counts a call of Wake. A commit is in the log before it is visible, so short pauses follow until events are found.
func (p *poller) woken() { p.wakes, p.pauses, p.firstPause = p.wakes+1, 0, minPause }

// takeWakes precedes a read, which serves all calls of Wake so far.
func (p *poller) takeWakes() {
	for range len(p.wake) {
		<-p.wake
		p.woken()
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
		p.woken()
	}
}
