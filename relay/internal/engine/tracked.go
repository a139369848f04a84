package engine

import (
	"time"

	"github.com/postrider/postrider/relay/internal/engine/gate"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/share/budget"
)

// tracked is an event from its read until it is settled.
type tracked struct {
	*event.Event
	order      gate.Event // The gate's view of the event. Without lanes, its Lane is the flow.
	readAt     time.Time  // When it was read, by the relay's clock.
	released   bool       // Its share of the budget has been released.
	redirected bool       // Topic is an operator's choice and is not in the row; see poller.redirect.
}

// track wraps events that were just read. They share one allocation, so one that outlives its batch must be cloned.
func track(read []*event.Event) []*tracked {
	evs, batch := make([]*tracked, len(read)), make([]tracked, len(read))
	for i, e := range read {
		evs[i] = &batch[i]
		batch[i] = tracked{Event: e, order: gate.Event{
			Row: gate.RowID(e.Row), Key: e.Key, State: gate.State(e.State),
			ID: e.ID, Tag: e.Tag, Claimed: e.Claim != "",
		}}
		if e.State == event.StateNew {
			batch[i].order.Due = e.NotBefore
		}
	}
	return evs
}

// viewsOf returns the gate's views of events.
func viewsOf(evs []*tracked) []*gate.Event {
	views := make([]*gate.Event, len(evs))
	for i, e := range evs {
		views[i] = &e.order
	}
	return views
}

// amountOf returns what events count against the budget.
func amountOf(evs []*tracked) (total budget.Amount) {
	for _, e := range evs {
		total.Add(e.Size())
	}
	return total
}

// takeShare returns the event's share of the budget the first time, and nothing afterwards: an event whose result is
// late leaves the budget before it is settled. It needs no lock, since one stage owns an event at a time.
func (e *tracked) takeShare() budget.Amount {
	if e.released {
		return budget.Amount{}
	}
	e.released = true
	return budget.Amount{Events: 1, Bytes: e.Size()}
}

// clone copies the event too, which a store may have allocated together with the rest of its batch.
func (e *tracked) clone() *tracked {
	c := *e
	c.Event = new(*e.Event)
	return &c
}
