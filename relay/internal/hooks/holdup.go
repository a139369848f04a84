package hooks

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

type failedEvent struct {
	eventID string
	failure relay.Failure
}

// Holdup keeps the latest failure until its event is sent or dead.
type Holdup struct {
	NoErrors bool // The table stores none, so remedies cannot filter by them.
	latest   atomic.Pointer[failedEvent]
}

// Sent implements Observer.
func (h *Holdup) Sent(e *relay.Event, _ relay.Receipt, _, _ time.Duration) { h.forget(e) }

// Failed implements Observer.
func (h *Holdup) Failed(e *relay.Event, f *relay.Failure, next relay.State) {
	if next == relay.StateDead {
		h.forget(e)
	} else {
		h.latest.Store(&failedEvent{e.ID, *f})
	}
}

func (h *Holdup) forget(e *relay.Event) {
	if held := h.latest.Load(); held != nil && held.eventID == e.ID {
		h.latest.CompareAndSwap(held, nil)
	}
}

// Explain is for a run that ctx ended before it was drained. It returns nil if no failure is known.
func (h *Holdup) Explain(ctx context.Context, outbox string) error {
	held := h.latest.Load()
	if held == nil {
		return nil
	}
	cause := context.Cause(ctx)
	return &relay.SetupError{Thing: "stopped before the outbox was drained", Err: cause,
		Reason: fmt.Sprintf("%v; cannot publish: %s", cause, held.failure.Text),
		Fix:    advice.Invocation{Outbox: outbox, EventID: held.eventID, NoErrors: h.NoErrors}.Complete(strings.ReplaceAll(held.failure.Hint, "; ", "\n"))}
}
