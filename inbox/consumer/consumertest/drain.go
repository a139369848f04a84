package consumertest

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/internal/inbox/consumerlink"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/outbox/outboxtest"
)

// maxRounds stops handlers that answer each other's events for ever.
const maxRounds = 100

// Drain delivers the events in the outbox table of the consumer's database, and then those that its handlers write, until
// none is left. options are those of the writer. It ends the test if a handler fails, or if no event is for the consumer.
// It reads the whole table, so give each test its own schema or database.
//
// It leaves out events that are not due, and those for other topics. An event's topic is its Topic, or else the relay's
// default, such as Order-events. That may follow a prefix that all of the consumer's topics share, as in prod.Order-events.
// The rows are not changed; on a second call, the inbox skips what the first has applied.
func Drain(t testing.TB, c *consumer.Consumer, options outbox.Options) {
	t.Helper()
	d := newDrain(t, c, options)
	d.deliverDue()
	d.requireDelivery()
}

// DrainUntil is [Drain], and then delivers the events that are scheduled up to until, without waiting. They come in the order
// of their due times, each with its follow-ups. One that has been canceled by its turn is left out.
//
// What those handlers schedule is left for the next call, so a recurring reminder is delivered once per call. No clock is
// moved: handlers see the real time, and Cancel still returns true for an event that was delivered early.
func DrainUntil(t testing.TB, c *consumer.Consumer, options outbox.Options, until time.Time) {
	t.Helper()
	d := newDrain(t, c, options)
	d.byDueTime = true
	precision := time.Second // The writer rounds due times up.
	if d.ownTable() {
		precision = time.Millisecond
	}
	until = until.Add(precision - 1).Truncate(precision)

	waiting, scheduled := d.deliverDue(), map[string]bool{}
	for _, e := range waiting {
		scheduled[e.ID] = true
	}
	for {
		next := slices.IndexFunc(waiting, func(e outbox.Event) bool { return scheduled[e.ID] && !e.NotBefore.After(until) })
		if next < 0 {
			break
		}
		d.deliver(waiting[next])
		waiting = d.deliverDue()
	}
	d.requireDelivery()
}

// drain is one call of Drain or DrainUntil.
type drain struct {
	t                      testing.TB
	direct                 consumerlink.Direct
	options                outbox.Options
	byDueTime              bool
	delivered, otherTopics map[string]bool
}

func newDrain(t testing.TB, c *consumer.Consumer, options outbox.Options) *drain {
	t.Helper()
	return &drain{t: t, direct: open(t, c), options: options, delivered: map[string]bool{}, otherTopics: map[string]bool{}}
}

// ownTable reports whether the table has the columns that Postrider creates.
func (d *drain) ownTable() bool { return d.options.Columns == outbox.Columns{} }

// deliverDue delivers events until none is due, and returns those that are scheduled for later.
func (d *drain) deliverDue() []outbox.Event {
	d.t.Helper()
	for range maxRounds {
		events, before := d.undelivered(), len(d.delivered)
		for _, e := range events {
			if !d.delivered[e.ID] && !e.NotBefore.After(time.Now()) {
				d.deliver(e)
			}
		}
		if len(d.delivered) == before {
			return events
		}
	}
	d.t.Fatalf("drain the outbox: handlers still write events after %d rounds", maxRounds)
	return nil
}

// undelivered reads the events for the consumer's topics that this call has yet to deliver.
func (d *drain) undelivered() (events []outbox.Event) {
	d.t.Helper()
	table := outboxtest.Table{Dialect: d.direct.Dialect, Options: d.options, ReadNotBefore: true}
	for _, e := range table.Events(d.t, d.direct.DB) {
		switch {
		case e.ID == "":
			d.t.Fatal("drain the outbox: an event has no id; pass such events to Deliver")
		case !d.direct.Reads(topicOf(d.direct, e)):
			d.otherTopics[topicOf(d.direct, e)] = true
		case !d.delivered[e.ID]:
			events = append(events, e)
		}
	}
	if d.byDueTime {
		slices.SortStableFunc(events, func(a, b outbox.Event) int { return a.NotBefore.Compare(b.NotBefore) })
	}
	return events
}

func (d *drain) deliver(e outbox.Event) {
	d.t.Helper()
	if err := deliver(d.t, d.direct, e); err != nil {
		d.t.Fatal(d.explainLeftover(e, err))
	}
	d.delivered[e.ID] = true
}

func (d *drain) requireDelivery() {
	d.t.Helper()
	if len(d.delivered) > 0 {
		return
	}
	remedy := "if the relay routes them, read them with outboxtest and pass them to Deliver"
	if later := d.undelivered(); len(later) > 0 {
		remedy += "\nto deliver the event that is scheduled for " + later[0].NotBefore.Format(time.RFC3339) + ", call DrainUntil with a later time"
	}
	d.t.Fatalf("drain the outbox: no event is due for the topics %q; it has events for the other topics %q\n%s",
		d.direct.Topics, slices.Sorted(maps.Keys(d.otherTopics)), remedy)
}
