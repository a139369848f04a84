package condition

import (
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

// Tracker holds a Condition. It is safe for concurrent use.
type Tracker struct {
	mu     sync.Mutex
	now    Condition
	engine func() event.Status
}

// NewTracker begins in the phase Starting.
func NewTracker() *Tracker {
	return &Tracker{now: Condition{Checks: ErrUnchecked}}
}

// Get queries no server.
func (t *Tracker) Get() Condition {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now
	if t.engine != nil {
		now.Engine = t.engine()
	}
	return now
}

func (t *Tracker) update(change func(*Condition)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	change(&t.now)
}

// Enter begins a phase in which no engine runs.
func (t *Tracker) Enter(phase Phase, server Server, cause error) {
	t.update(func(c *Condition) { c.Phase, c.Server, c.Cause, t.engine = phase, server, cause, nil })
}

// Run begins the phase Running.
func (t *Tracker) Run(engine func() event.Status) {
	t.update(func(c *Condition) {
		c.Phase, c.Server, c.Cause, t.engine = Running, "", nil, engine
		c.Since, c.HasRun = time.Now(), true
	})
}

// SetChecks sets Condition.Checks.
func (t *Tracker) SetChecks(err error) { t.update(func(c *Condition) { c.Checks = err }) }

// SetSource sets Condition.Source.
func (t *Tracker) SetSource(state, trouble string) {
	t.update(func(c *Condition) { c.Source = Source{state, trouble} })
}

// SetStalled sets Condition.Stalled.
func (t *Tracker) SetStalled(reason string) {
	t.update(func(c *Condition) { c.Stalled = reason })
}
