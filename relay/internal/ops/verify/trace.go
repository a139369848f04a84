package verify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/topicread"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/waits"
	"github.com/postrider/postrider/relay/internal/store"
)

// searchLimit bounds each search that has no index to use.
const searchLimit = 15 * time.Second

// TraceOptions say what to trace and where to look.
type TraceOptions struct {
	EventID string
	Filter  event.Filter // used without EventID
	Topic   string       // to search if the event has no row
	Groups  []string     // default: those with offsets in the topic
	Inboxes map[string]Inbox
	Watcher *waits.Watcher // what is already known about the groups' offsets; may be nil

	flagHints bool // name the flags that would show more
}

// Trace is one event's path from the table to its consumers.
type Trace struct {
	EventID string           `json:"event_id"`
	Row     *ops.Event       `json:"row"`
	Waiting diagnosis.Text   `json:"waiting,omitempty"`
	Record  Record           `json:"record"`
	Groups  []Group          `json:"groups"`
	Unseen  []diagnosis.Text `json:"unseen"`
}

// Record is what Kafka holds of an event.
type Record struct {
	// State is identical, altered, found (there is no row to compare), missing, expired, compacted, unsent or unknown.
	State string `json:"state"`
	*Position
	Differences []string `json:"differences,omitempty"`
}

// NewTrace returns the trace of an event of which nothing is known yet.
func NewTrace(eventID string) Trace {
	return Trace{EventID: eventID, Record: Record{State: "unknown"}, Groups: []Group{}, Unseen: []diagnosis.Text{}}
}

// Follow is the Kafka half of Trace, for a caller that has read the row of o.EventID, or passes nil if there is none.
// It gives no advice about command-line flags.
func (c *Checker) Follow(ctx context.Context, row *event.EventRow, o TraceOptions) (_ Trace, err error) {
	traces := []Trace{NewTrace(o.EventID)}
	if row != nil {
		err = c.traceRecord(ctx, &traces[0], row)
	} else {
		err = c.traceWithoutRow(ctx, &traces[0], o.Topic, nil)
	}
	if err == nil {
		c.traceConsumers(ctx, traces, o)
	}
	return traces[0], err
}

// Trace follows events. If Kafka fails, it returns what the table says along with the error.
func (c *Checker) Trace(ctx context.Context, store store.Outbox, o TraceOptions) ([]Trace, error) {
	ids := []string{o.EventID}
	if o.EventID == "" {
		rows, err := store.List(ctx, o.Filter)
		if err != nil {
			return nil, err
		}
		if len(rows) == 0 {
			return nil, c.notFound("key " + o.Filter.Key)
		}
		ids = nil
		for i := range rows {
			ids = append(ids, rows[i].ID)
		}
	}
	var traces []Trace
	kafkaErr := c.cfg.Cluster.Reach(ctx)
	for _, id := range ids {
		row, found, err := store.Get(ctx, id)
		if err != nil {
			return nil, err
		}
		t := NewTrace(id)
		if found {
			t.Row = new(ops.EventOf(&row))
			if waiting, err := ops.WhyWaiting(ctx, &c.cfg.Config, store, &row); err != nil {
				t.Unseen = append(t.Unseen, diagnosis.Say("older events of the key: ").Then(diagnosis.Message(err)))
			} else if waiting != nil {
				t.Waiting = waiting.Message
			}
			if kafkaErr == nil {
				kafkaErr = c.traceRecord(ctx, &t, &row)
			}
		} else if o.EventID == "" { // deleted since it was listed
			continue
		} else if err := c.traceWithoutRow(ctx, &t, o.Topic, kafkaErr); err != nil {
			return nil, err
		}
		if kafkaErr != nil {
			t.Unseen = append(t.Unseen, diagnosis.Say("the record and its consumers: Kafka could not be read"))
		}
		traces = append(traces, t)
	}
	if kafkaErr == nil {
		o.flagHints = true
		c.traceConsumers(ctx, traces, o)
	}
	return traces, cmp.Or(kafkaErr, ctx.Err())
}

func (c *Checker) notFound(thing string) error {
	why := "sent events may have been pruned"
	if store.History.RuledOut(&c.cfg.Config) != nil {
		why = "sent events are not visible with relay.after_send: delete"
	}
	return diagnosis.NotFound.New(thing, "not found in the table").Wrap(ops.ErrNoSuchEvent).
		Say("check ").Run("postrider events list").Say("; " + why + "\nto search Kafka: ").Run("postrider trace EVENT_ID --topic TOPIC")
}

// DefaultTopic returns the topic to search for an event without a row, or "" if the user has to name one.
func DefaultTopic(cfg *config.Config) (name string) {
	if cfg.Relay.AfterSend != "mark" { // in log-only mode, services may delete their rows at once
		router := cfg.Router()
		if name, _ = router.Default.Static(); name != "" && router.Rename != nil {
			name = router.Rename(name)
		}
	}
	return name
}

func (c *Checker) traceWithoutRow(ctx context.Context, trace *Trace, name string, kafkaErr error) error {
	if name = cmp.Or(name, DefaultTopic(&c.cfg.Config)); name == "" {
		return c.notFound("event " + trace.EventID)
	}
	if kafkaErr != nil {
		return kafkaErr
	}
	t, err := c.topic(ctx, name)
	if err != nil {
		return err
	}
	got, _, err := c.find(ctx, t, &entry{ID: trace.EventID, At: Position{name, -1, -1}}, time.Now().Add(-10*time.Minute))
	if err != nil {
		return err
	}
	if got == nil {
		return diagnosis.NotFound.New("event "+trace.EventID, "not found in the table or in topic "+name).Wrap(ops.ErrNoSuchEvent).Say("check the id and --topic")
	}
	trace.Record = Record{State: "found", Position: &got.At}
	trace.Unseen = append(trace.Unseen, diagnosis.Say("the row: there is no sent row to compare the record with"))
	return nil
}

func (c *Checker) traceRecord(ctx context.Context, trace *Trace, row *event.EventRow) error {
	want, built, err := c.expected(row)
	if err != nil {
		trace.Unseen = append(trace.Unseen, diagnosis.Say("the record: the row cannot be encoded: ").Then(diagnosis.Message(err)))
		return nil
	}
	t, err := c.topic(ctx, want.At.Topic)
	if err != nil {
		return err
	}
	if !t.exists() {
		trace.Unseen = append(trace.Unseen, diagnosis.Say(fmt.Sprintf("topic %q: it does not exist", t.Topic)))
	}
	if row.State != event.StateSent {
		trace.Record.State = "unsent"
		trace.Unseen = append(trace.Unseen, diagnosis.Say("the record: Kafka is only searched for rows marked as sent"))
		return nil
	}
	t.place(want, built.Key)
	got, history, err := c.find(ctx, t, want, cmp.Or(row.SentAt, row.UpdatedAt, row.CreatedAt))
	if errors.Is(err, errSearchLimit) {
		trace.Unseen = append(trace.Unseen, diagnosis.Say("the record: ").Then(diagnosis.Message(err)).Say("; ").Run("postrider verify").Say(" has no such limit"))
		return nil
	} else if err != nil {
		return err
	}
	if got != nil {
		trace.Record = Record{State: "identical", Position: &got.At}
		if trace.Record.Differences, _ = c.differences(want, got); trace.Record.Differences != nil {
			trace.Record.State = "altered"
		}
		return c.registryErr
	}
	if want.At.Offset >= 0 {
		trace.Record.Position = &want.At
	}
	if sent := row.SentAt.UnixMilli(); sent > 0 {
		want.Time = min(want.Time, sent)
	}
	return traceAbsent(ctx, trace, t, want, &history)
}

// traceAbsent explains why the search has found no record.
func traceAbsent(ctx context.Context, trace *Trace, t *topic, want *entry, history *searched) error {
	expired, err := t.expired(ctx, want)
	if err != nil {
		return err
	}
	want.ExpiredEarly = expired && t.expiredEarly(want)
	history.noteNearKey(want)
	history.checkClock(want, time.Now().UnixMilli())
	why, err := history.explain(ctx, t, want, history.like)
	switch {
	case err != nil:
		return err
	case want.ExpiredEarly && why == "":
		trace.Record.State, trace.Unseen = "missing", append(trace.Unseen, diagnosis.Say("the record: "+t.earlyExpiry()))
	case expired:
		trace.Record.State = "expired"
	case t.compacted && (want.Sum.Value == 0 || mayFollow(history.other, want)):
		trace.Record.State = "compacted"
	case why != "":
		trace.Unseen = append(trace.Unseen, diagnosis.Say("the record: it may have been published without its event id: "+why))
	case t.compacted && history.other == nil:
		trace.Unseen = append(trace.Unseen, diagnosis.Say("the record: the compacted topic has none of this key, which a tombstone may have deleted"))
	case history.sentWithoutID(want):
		trace.Unseen = append(trace.Unseen, diagnosis.Say("the record: "+keyWithoutID))
	case t.configErr != nil:
		return t.configErr
	default:
		if trace.Record.State = "missing"; want.At.Offset < 0 {
			trace.Unseen = append(trace.Unseen, diagnosis.Say("other topics: the row has no receipt, so only the topic of its current route was searched"))
		}
	}
	return nil
}

var errSearchLimit = fmt.Errorf("the search of the topic stopped after %s", searchLimit)

// searched is what the other records that a search has read say about its event.
type searched struct {
	keyHistory
	producers
	like lookalikes
}

// find looks for an event at its receipt or around the time it was sent, and only then in the rest of the topic.
func (c *Checker) find(ctx context.Context, t *topic, want *entry, sent time.Time) (got *entry, k searched, err error) {
	if err := t.settle(ctx, c.admin, searchLimit); err != nil {
		return nil, k, err
	}
	search, cancel := context.WithTimeout(ctx, searchLimit)
	defer cancel()
	clue := want.clue()
	visit := func(e *entry) error {
		if e.ID == want.ID {
			got = e
			return errStop
		}
		if position, value := e.clues(); k.addUnmatched(e) && e.mayBeOf(want) && (clue == position || clue == value) {
			k.like.add(e)
		}
		if c.cfg.Outbox.EventIDPrefix+e.ID == want.ID {
			want.noteUnprefixed(e)
		}
		if e.Sum.Key == want.Sum.Key {
			if k.other = later(k.other, e); e.ID == "" {
				k.anonymous = later(k.anonymous, e)
			}
		}
		return nil
	}
	switch at, extent := want.At, t.extents[want.At.Partition]; {
	case at.Offset < 0:
		for _, margin := range []int64{2000, clockSkew} {
			err = c.read(search, t, at.Partition, sent.UnixMilli()-margin, func(e *entry) error {
				if at.Partition >= 0 && e.Time > sent.UnixMilli()+margin {
					return errStop
				}
				return visit(e)
			})
			if got != nil || err != nil && !errors.Is(err, errStop) {
				break
			}
			err = nil
		}
	case at.Offset < extent.From:
		return nil, k, nil
	case at.Offset < extent.To:
		err = t.Read(search, at.Partition, topicread.Extent{From: at.Offset, To: at.Offset + 1}, func(r *kgo.Record) error { return visit(c.observed(r)) })
	}
	if err == nil {
		err = c.read(search, t, -1, want.Time-zoneSkew, visit)
	}
	switch {
	case got != nil:
		err = nil
	case err != nil && search.Err() != nil && ctx.Err() == nil:
		return nil, k, errSearchLimit
	}
	return got, k, kafkaError(ctx, t.Topic, err)
}
