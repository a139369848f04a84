package hooks

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/relay"
)

// Refusals logs when the event that Kafka refused last is published. Other events prove nothing, since ACLs differ by topic.
type Refusals struct {
	Log     *slog.Logger
	refused atomic.Pointer[string] // an event id
}

// Failed implements Observer.
func (h *Refusals) Failed(e *relay.Event, f *relay.Failure, _ relay.State) {
	if strings.HasSuffix(f.Code, "_AUTHORIZATION_FAILED") || f.Code == kerr.SaslAuthenticationFailed.Message {
		h.refused.Store(new(strings.Clone(e.ID)))
	}
}

// Sent implements Observer.
func (h *Refusals) Sent(e *relay.Event, r relay.Receipt, _, _ time.Duration) {
	if id := h.refused.Load(); id != nil && *id == e.ID && h.refused.CompareAndSwap(id, nil) {
		// A password may still be wrong, since open connections outlast it.
		h.Log.Info("Kafka has accepted an event that it refused; publishing again", "topic", r.Topic)
	}
}
