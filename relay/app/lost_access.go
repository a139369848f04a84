package app

import (
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/relay"
)

// accessState tells a credential or privilege that was lost, as when a tool recreates it, from one that a first start lacks.
type accessState struct {
	had  atomic.Bool // A relay of this process has worked.
	lost atomic.Bool // None has since the latest refusal.
}

// waitsOut reports whether err is a loss of access, and if so records that.
func (a *app) waitsOut(err error) bool {
	setup := relay.AsSetup(err)
	lost := a.access.had.Load() && setup != nil && setup.Kind == relay.SetupPermission || a.awaitsRotation(err)
	if lost {
		a.access.lost.Store(true)
	}
	return lost
}

// hasAccess is called when a relay works.
func (a *app) hasAccess() {
	a.access.had.Store(true)
	if a.access.lost.Swap(false) {
		a.log.Info("access restored; the relay is running again")
		a.o.Notify("STATUS=")
	}
}

// refuser names the server that a refusal came from.
func refuser(err error) string {
	if _, fromBroker := errors.AsType[*kerr.Error](err); fromBroker {
		return theKafka
	}
	return theDatabase
}

// accessHooks log when the event that Kafka refused last is published. Other events prove nothing, since ACLs differ by topic.
type accessHooks struct {
	relay.Hooks
	log     *slog.Logger
	refused atomic.Pointer[string] // an event id
}

func (h *accessHooks) Failed(e *relay.Event, f *relay.Failure, next relay.State) {
	if strings.HasSuffix(f.Code, "_AUTHORIZATION_FAILED") || f.Code == kerr.SaslAuthenticationFailed.Message {
		h.refused.Store(new(strings.Clone(e.ID)))
	}
	h.Hooks.Failed(e, f, next)
}

func (h *accessHooks) Sent(e *relay.Event, r relay.Receipt, commitToAck, sendToAck time.Duration) {
	if id := h.refused.Load(); id != nil && *id == e.ID && h.refused.CompareAndSwap(id, nil) {
		// A password may still be wrong, since open connections outlast it.
		h.log.Info("Kafka has accepted an event that it refused; publishing again", "topic", r.Topic)
	}
	h.Hooks.Sent(e, r, commitToAck, sendToAck)
}
