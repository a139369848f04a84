package backlog

import (
	"cmp"
	"slices"
	"time"

	"github.com/postrider/postrider/internal/position/offsetmeta"
)

// wait is the state of a key whose first delivery is running or has failed. It copies what it needs, because a worker may be
// changing the delivery.
type wait struct {
	since   time.Time
	failure *offsetmeta.Failure
	cost    int // It is zero unless the delivery has failed.
}

// trackWait updates a key's wait when it is new or a worker returns it. If it has advanced, the wait was for an earlier delivery.
func (q *Backlog) trackWait(k *key, advanced bool) {
	w := q.endWait(k)
	if len(k.deliveries) == 0 || k.deliveries[0].Failure == nil {
		return
	} else if advanced {
		w.since = time.Time{}
	}
	q.waits[k] = wait{w.since, k.deliveries[0].Failure, k.deliveries[0].cost}
	q.FailingBytes += k.deliveries[0].cost
}

func (q *Backlog) endWait(k *key) wait {
	w := q.waits[k]
	delete(q.waits, k)
	q.FailingBytes -= w.cost
	return w
}

// Waiting returns the number of keys that Waits looks at.
func (q *Backlog) Waiting() int { return len(q.waits) }

// Waits returns, in no order, the deliveries that have been running or failing for at least this long. A wait counts from the
// first call that finds it, so that quick handlers cost no reading of the clock.
func (q *Backlog) Waits(now time.Time, atLeast time.Duration) (events []offsetmeta.Event) {
	for k, w := range q.waits {
		if w.since.IsZero() {
			q.waits[k] = wait{now, w.failure, w.cost}
		} else if now.Sub(w.since) >= atLeast && len(k.deliveries) > 0 { // A restart empties the keys that are taken.
			events = append(events, k.describe(w))
		}
	}
	return events
}

// Starved describes the oldest ready delivery that Waits does not cover, as one that has had this kind of wait since this time.
func (q *Backlog) Starved(since time.Time, kind string) (e offsetmeta.Event, found bool) {
	for _, k := range slices.Concat(q.ready, q.due) {
		if _, covered := q.waits[k]; !covered && (!found || k.deliveries[0].offset < e.Offset) {
			e, found = k.describe(wait{since: since, failure: &offsetmeta.Failure{Kind: kind}}), true
		}
	}
	return e, found
}

func (k *key) describe(w wait) offsetmeta.Event {
	e := offsetmeta.Event{Offset: k.deliveries[0].offset, Since: w.since, Behind: len(k.deliveries) - 1}
	if e.Kind = offsetmeta.Running; w.failure != nil {
		e.Failure, e.Since = *w.failure, cmp.Or(w.failure.First, w.since)
	}
	if origin := k.deliveries[0].Origin; origin != nil {
		e.Origin = *origin
	}
	return e
}
