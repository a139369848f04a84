package engine

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/task/attempts"
)

// Status returns the relay's state now.
func (r *Relay) Status() event.Status {
	s := r.status.snapshot()
	s.PollInterval = r.poller.longestPause()
	used := r.budget.Used()
	s.InFlight, s.FlightBytes = used.Events, used.Bytes
	s.BlockedKeys = r.gate.BlockedKeys() + r.poller.store.HeldKeys().Summary().Keys
	if s.Unmarked, s.UnmarkedDetail = r.owner.unmarked.describe(); s.Unmarked >= maxUnmarked {
		s.DatabaseTrouble = fmt.Sprintf("reading is paused because %d rows cannot be marked", s.Unmarked)
	}
	if rows := r.poller.rejectedClaims(); len(rows) > 0 {
		s.Unmarked += len(rows)
		s.UnmarkedDetail = strings.TrimPrefix(s.UnmarkedDetail+"; "+describeClaims(rows), "; ")
	}
	return s
}

type status struct {
	mu       sync.Mutex
	s        event.Status
	loggedAt map[string]time.Time // When each failure code was last logged.

	settled, caughtUp atomic.Uint64 // See owner.Load.

	attempts  attempts.Counter
	unsettled atomic.Int64 // It counts the late events, and the batches of SENT marks that are being written.
}

func (s *status) snapshot() event.Status {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.s
}

func (s *status) update(f func(*event.Status)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(&s.s)
}

func (s *status) standby(holder string) { s.update(func(t *event.Status) { t.StandbyFor = holder }) }

func (s *status) active() {
	now := time.Now() // A standby may have waited for days.
	s.update(func(t *event.Status) { t.Active, t.StandbyFor, t.LastTick, t.LastPoll = true, "", now, now })
}

func (s *status) tick() { s.update(func(t *event.Status) { t.LastTick = time.Now() }) }

func (s *status) polled() {
	s.update(func(t *event.Status) { t.LastPoll, t.DatabaseTrouble = time.Now(), "" })
}

// pollSkipped records a turn without lanes while a takeover is pending. Unlike polled it keeps the database error: no
// query was made, and the database may be what holds up the takeover.
func (s *status) pollSkipped() { s.update(func(t *event.Status) { t.LastPoll = time.Now() }) }

func (s *status) marked() { s.update(func(t *event.Status) { t.DatabaseTrouble = "" }) }

func (s *status) acked(now time.Time) {
	s.attempts.Succeeded(attempts.Send)
	s.update(func(t *event.Status) { t.LastAck, t.KafkaTrouble = now, "" })
}

func (s *status) late(n int) { s.update(func(t *event.Status) { t.Late = n }) }

func (s *status) databaseError(err error) {
	s.update(func(t *event.Status) { t.DatabaseTrouble = err.Error() })
}

// failed records a failure, and reports whether to log it. Each code is logged once in 30 s.
func (s *status) failed(f *event.Failure) (first bool) {
	const every = 30 * time.Second
	if f.Class == event.ClassUnavailable || f.Class == event.ClassRelay {
		s.attempts.Failed(attempts.Send)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if f.Class != event.ClassPermanent {
		s.s.KafkaTrouble = f.Error()
	}
	now := time.Now()
	if now.Sub(s.loggedAt[f.Code]) < every {
		return false
	}
	if s.loggedAt == nil {
		s.loggedAt = map[string]time.Time{}
	}
	s.loggedAt[f.Code] = now
	return true
}
