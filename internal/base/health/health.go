// Package health collects the problems that keep a consumer from applying events, for Consumer.Ready.
package health

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// MinStall is the shortest wait that counts as a stall, however low Options.SlowHandler is. Only tests change it.
var MinStall = 30 * time.Second

// logEvery is how often one problem is worth a line in the log.
const logEvery = time.Minute

// Pool names the problem of a connection pool in which no transaction can begin.
const Pool = "pool"

// Positions names the problem of a database in which the positions cannot be read or saved.
const Positions = "positions"

// Board holds problems by name. It is safe for concurrent use, and the zero value is empty.
type Board struct {
	mu       sync.Mutex
	problems map[string]*problem
}

type problem struct {
	err                    error
	since, logged, expires time.Time
	waiters                int
}

// Report records a problem until it is cleared, and reports whether it is time to log it.
func (b *Board) Report(name string, err error) bool { return b.report(name, err, func(*problem) {}) }

// ReportFor is Report for a problem whose end nothing shows. It expires unless it is reported again.
func (b *Board) ReportFor(d time.Duration, name string, err error) bool {
	return b.report(name, err, func(p *problem) { p.expires = time.Now().Add(d) })
}

// Waiter is one of several events that can have the same problem. The zero value has none.
type Waiter struct{ release func() }

// Release ends the waiter's part in its problem, if it has one.
func (w *Waiter) Release() {
	if w.release != nil {
		w.release()
		w.release = nil
	}
}

// ReportWait is Report for a problem that lasts until each of its waiters is released or has lost its context.
func (b *Board) ReportWait(ctx context.Context, w *Waiter, name string, err error) bool {
	previous := *w
	defer previous.Release() // This comes last, so that a problem that continues keeps its times.
	return b.report(name, err, func(p *problem) {
		p.waiters++
		leave := sync.OnceFunc(func() {
			b.mu.Lock()
			defer b.mu.Unlock()
			if p.waiters--; p.waiters == 0 && b.problems[name] == p {
				delete(b.problems, name)
			}
		})
		stop := context.AfterFunc(ctx, leave)
		w.release = func() { stop(); leave() }
	})
}

func (b *Board) report(name string, err error, update func(*problem)) (log bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.problems == nil {
		b.problems = map[string]*problem{}
	}
	if b.problems[name] == nil {
		b.problems[name] = &problem{since: time.Now()}
	}
	p := b.problems[name]
	if p.err, log = err, time.Since(p.logged) >= logEvery; log {
		p.logged = time.Now()
	}
	update(p)
	return log
}

// Clear removes problems.
func (b *Board) Clear(names ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, name := range names {
		delete(b.problems, name)
	}
}

// Count returns the number of a problem's waiters, 1 if it was reported without any, and 0 if there is no such problem.
func (b *Board) Count(name string) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	if p := b.problems[name]; p != nil {
		return max(1, p.waiters)
	}
	return 0
}

// Outage marks a problem that stops events whatever they hold, as opposed to one that single events can cause.
func Outage(err error) error { return outageError{err} }

type outageError struct{ error }

func (e outageError) Unwrap() error { return e.error }

// HasOutage reports whether a current problem is an Outage.
func (b *Board) HasOutage() bool { return errors.As(b.Err(), new(outageError)) }

// Err returns all current problems, or nil.
func (b *Board) Err() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	maps.DeleteFunc(b.problems, func(_ string, p *problem) bool { return !p.expires.IsZero() && time.Now().After(p.expires) })
	var errs []error
	for _, name := range slices.Sorted(maps.Keys(b.problems)) {
		errs = append(errs, fmt.Errorf("%s since %s: %w", name, b.problems[name].since.UTC().Format(time.RFC3339), b.problems[name].err))
	}
	return errors.Join(errs...)
}
