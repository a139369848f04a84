package overview

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/ops"
)

// The states of a Sample.
const (
	Loading = "loading"
	OK      = "ok"
	Failed  = "failed"
)

// Sample is the latest result of one query. Value is shared between viewers and must not be changed.
type Sample[T any] struct {
	State string  `json:"state"`
	Age   float64 `json:"age_seconds"`
	Stale bool    `json:"stale"` // left from an earlier visit, or from before a change
	Error string  `json:"error,omitempty"`
	Value *T      `json:"value"` // nil unless State is OK

	cause error // of Error
}

func (s *Sample[T]) pending() bool { return s != nil && (s.State == Loading || s.Stale) }

func (s *Sample[T]) failed() bool { return s != nil && s.State == Failed }

func (s *Sample[T]) value() *T {
	if s == nil {
		return nil
	}
	return s.Value
}

const (
	// A query rests for restFactor times its duration, up to maxStretch intervals, so a slow server is asked less often.
	restFactor = 50
	maxStretch = 6
	// firstWait lets quick queries fill the first view. It counts from the start of the query, not from each request.
	firstWait = 150 * time.Millisecond
	// An open page asks more often than this, so a longer delay means that a viewer has just arrived.
	unwatchedAfter = 3 * time.Second
	// urgentRest keeps a flapping server from being queried continuously.
	urgentRest = 5 * time.Second
)

// sampler caches a query and runs at most one at a time, in the background and only on demand.
type sampler[T any] struct {
	interval time.Duration
	retry    time.Duration // replaces interval after a failure or a call of expire
	timeout  time.Duration
	query    func(context.Context) (T, error)

	mu              sync.Mutex
	value           *T
	err             error
	started, ended  time.Time
	rest            time.Duration
	expired, urgent bool
	changes, seen   int           // calls of invalidate: in all, and before the query for value started
	running         chan struct{} // closed when the query ends; nil if there is none
}

func (s *sampler[T]) due() time.Time {
	if s.urgent {
		return s.ended.Add(urgentRest)
	}
	if s.err != nil || s.expired {
		return s.ended.Add(max(s.retry, s.rest))
	}
	return s.ended.Add(max(s.interval, s.rest))
}

// expire brings the next refresh forward, because the value is probably outdated.
func (s *sampler[T]) expire() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.expired = true
}

// invalidate expires the value and marks it stale, along with the result of a running query.
// An urgent refresh does not wait out the rest that a slow query is given.
func (s *sampler[T]) invalidate(urgent bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changes++
	s.expired, s.urgent = true, s.urgent || urgent
}

// refresh starts the query if it is due.
func (s *sampler[T]) refresh(ctx context.Context, queries *sync.WaitGroup) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running != nil || ctx.Err() != nil || time.Now().Before(s.due()) {
		return
	}
	s.running, s.started, s.expired, s.urgent = make(chan struct{}), time.Now(), false, false
	changes := s.changes
	queries.Go(func() {
		value, err := s.run(ctx)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.value, s.err, s.ended, s.rest = nil, err, time.Now(), time.Since(s.started) // a short rest, so that recovery shows soon
		if err == nil {
			s.value, s.rest = &value, min(restFactor*s.ended.Sub(s.started), maxStretch*s.interval)
		}
		close(s.running)
		s.running, s.seen = nil, changes
	})
}

func (s *sampler[T]) run(ctx context.Context) (value T, err error) {
	ctx, cancel := context.WithTimeout(ctx, ops.TimeLimit(s.timeout))
	defer cancel()
	defer func() {
		if p := recover(); p != nil { // viewing a page must never stop the relay
			err = fmt.Errorf("internal error: %v", p)
		}
	}()
	if value, err = s.query(ctx); err != nil && ctx.Err() != nil {
		err = fmt.Errorf("no response within %s: %w", s.timeout, err)
	}
	return value, err
}

func (s *sampler[T]) latest() *Sample[T] {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended.IsZero() {
		return &Sample[T]{State: Loading}
	}
	out := &Sample[T]{State: OK, Value: s.value, Age: time.Since(s.ended).Round(time.Millisecond).Seconds(),
		Stale: s.seen != s.changes || time.Since(s.due()) > 2*s.timeout}
	if s.err != nil {
		out.State, out.Error, out.cause = Failed, s.err.Error(), s.err
	}
	return out
}

// await is latest, but waits briefly if there is nothing current to show.
func (s *sampler[T]) await() *Sample[T] { return s.awaitFor(firstWait) }

func (s *sampler[T]) awaitFor(wait time.Duration) *Sample[T] {
	s.mu.Lock()
	running, limit, overdue := s.running, s.started.Add(wait), s.started.Sub(s.due())
	s.mu.Unlock()
	if running != nil && overdue > unwatchedAfter {
		select {
		case <-running:
		case <-time.After(time.Until(limit)):
		}
	}
	return s.latest()
}
