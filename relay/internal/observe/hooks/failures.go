package hooks

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

type failedEvent struct {
	eventID string
	failure event.Failure
}

// Failures remembers the latest failed event until it is sent or dead. It also logs when the event that Kafka refused last is
// published. Other events prove nothing, since ACLs differ by topic.
type Failures struct {
	Log      *slog.Logger
	NoErrors bool // The table stores none, so remedies cannot filter by them.

	latest, refused atomic.Pointer[failedEvent]
}

// Sent implements Observer.
func (h *Failures) Sent(e *event.Event, r event.Receipt, _, _ time.Duration) {
	forget(&h.latest, e)
	if forget(&h.refused, e) { // A password may still be wrong, since open connections outlast it.
		h.Log.Info("Kafka has accepted an event that it refused; publishing again", "topic", r.Topic)
	}
}

// Failed implements Observer.
func (h *Failures) Failed(e *event.Event, f *event.Failure, next event.State) {
	failed := &failedEvent{strings.Clone(e.ID), *f}
	if strings.HasSuffix(f.Code, "_AUTHORIZATION_FAILED") || f.Code == kerr.SaslAuthenticationFailed.Message {
		h.refused.Store(failed)
	}
	if next == event.StateDead {
		forget(&h.latest, e)
	} else {
		h.latest.Store(failed)
	}
}

// forget clears a slot if it holds this event, and reports whether it did.
func forget(slot *atomic.Pointer[failedEvent], e *event.Event) bool {
	held := slot.Load()
	return held != nil && held.eventID == e.ID && slot.CompareAndSwap(held, nil)
}

// Explain is for a run that ctx ended before it was drained. It returns nil if no failure is known.
func (h *Failures) Explain(ctx context.Context, outbox string) error {
	held := h.latest.Load()
	if held == nil {
		return nil
	}
	cause := context.Cause(ctx)
	return &diagnosis.Diagnosis{Thing: "stopped before the outbox was drained", Err: cause,
		Reason: fmt.Sprintf("%v; cannot publish: %s", cause, held.failure.Text),
		Fix:    advice.Invocation{Outbox: outbox, EventID: held.eventID, NoErrors: h.NoErrors}.Complete(advice.HintFix(held.failure.Hint))}
}
