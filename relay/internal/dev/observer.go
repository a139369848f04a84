package dev

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/text/advice"
)

// observer passes on what the engine reports.
type observer struct {
	feed     *feed
	commands advice.Invocation
	sent     *atomic.Bool
	ready    func()
}

func (h observer) Sent(e *event.Event, r event.Receipt, _, _ time.Duration) {
	h.sent.Store(true)
	h.feed.add(&h.feed.published, func() string {
		return fmt.Sprintf("published %s to %s, partition %d, offset %d", describe(e), r.Topic, r.Partition, r.Offset)
	})
}

func (h observer) Failed(e *event.Event, f *event.Failure, next event.State) {
	if next != event.StateNew { // Otherwise it only waits, as behind a failed event.
		h.feed.add(&h.feed.failed, func() string {
			return fmt.Sprintf("failed    %s is %s: %s", describe(e), next, f.Text) + h.remedy(e, f)
		})
	}
}

func (h observer) remedy(e *event.Event, f *event.Failure) string {
	if f.Hint == nil {
		return ""
	}
	h.commands.EventID = e.ID
	return "; " + h.commands.Complete(f.Hint).String()
}

func (h observer) LanesOwned(n int) {
	if n > 0 {
		h.ready()
	}
}

func describe(e *event.Event) string {
	if e.Type == "" {
		return fmt.Sprintf("%.200s", e.ID)
	}
	return fmt.Sprintf("%.200s %.200s", e.Type, e.ID)
}
