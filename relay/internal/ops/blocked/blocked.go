// Package blocked lists and releases the keys that a consumer group has set aside, from its database and its topics.
package blocked

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/waits"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// The states of a key's first event.
const (
	Dead     = "dead"     // it has an open dead-letter record
	Retrying = "retrying" // its record waits in a retry or replay topic
	Lost     = "lost"     // its record is gone
	Waiting  = "waiting"  // it is still in its place, and the consumer has not given it up
)

// maxEvents bounds the rows, and the records of each kind, that one listing holds.
const maxEvents = 200_000

// Key is a key whose later events wait. Its JSON form is public.
type Key struct {
	Key       string  `json:"message_key"` // as inbox.KeyText spells it
	Topic     string  `json:"topic"`
	EventID   *string `json:"event_id"` // null if only the consumer's database knows it
	State     string  `json:"state"`
	Waiting   int     `json:"waiting"`
	BlockedAt *string `json:"blocked_at"`
	Error     *string `json:"error"`
	Lost      int     `json:"lost"` // events whose records are gone

	Wait   *waits.Wait `json:"waiting_for,omitempty"`
	Events []Event     `json:"-"` // in order

	since time.Time
}

// Event is one that a consumer has set aside.
type Event struct {
	ID, State, Error string
	Key              []byte // nil if it has no record
	Partition        int32
	Offset           int64
	At               time.Time

	since   time.Time // It is before At if the event waited in its place first.
	replay  bool      // Its record is in the replay topic.
	discard bool      // Its record is an unread discard.
	skipped bool      // Its record says that it failed under Skip. A lost event has no record to say so.
}

// Skipped reports whether all of the key's events failed under Skip. It is not blocked then, but a release still
// replays its records.
func (k Key) Skipped() bool {
	return len(k.Events) > 0 && !slices.ContainsFunc(k.Events, func(e Event) bool { return !e.skipped })
}

// Repair returns "replay" or "discard" if the key waits for the consumer to read one, and otherwise "".
func (k Key) Repair() string {
	switch {
	case len(k.Events) == 0 || !k.Events[0].replay:
		return ""
	case k.Events[0].discard:
		return "discard"
	}
	return "replay"
}

// AwaitsHandler reports whether the key is blocked by an event that is still to be applied.
func (k Key) AwaitsHandler() bool {
	return slices.ContainsFunc(k.Events, func(e Event) bool { return e.State == Retrying && !e.skipped && !e.discard })
}

// Group is where a consumer group keeps such events.
type Group struct {
	Name      string
	DeadTopic string // List finds it if it is empty
	Cluster   *cluster.Access
	Table     *sqlstore.Admin // on the consumer's database; nil if that is out of reach
	Backdated bool            // record.timestamp is set, so a record's time does not say when its wait began
	Reason    string          // Release stores it beside each record

	// Caveat is set by List if events that look lost may be in another dead-letter topic.
	Caveat string
}

// ErrNoTable means that the database has no readable inbox_parked.
var ErrNoTable = diagnosis.NotFound.New("table inbox_parked", "is missing or unreadable").
	Say("set database.url to the consumer's database, with a user who has SELECT and DELETE on it\n").Then(OtherClients)

// OtherClients is the remedy for an operator who looks for another client's dead letters among the blocked keys.
var OtherClients = diagnosis.Say("only Postrider's own consumers park keys; for another client, or under the policy skip, see ").Run("postrider deadletters list --group GROUP")

type place struct{ topic, key string }

// List returns the keys that are blocked or Skipped, oldest first; or only one, unless key is empty.
func (g *Group) List(ctx context.Context, key string) ([]Key, error) {
	// The rows come first: one that is written later may have a record that is read too late, and look lost.
	rows, err := g.rows(ctx, key)
	if err != nil || g.Table != nil && len(rows) == 0 {
		return []Key{}, err
	}
	records, err := g.records(ctx, key)
	if err != nil {
		return nil, err
	}
	if g.Table != nil {
		if records, err = g.match(ctx, key, rows, records); err != nil {
			return nil, err
		}
	}
	keys := []Key{}
	for at, events := range records {
		slices.SortStableFunc(events, g.compare)
		keys = append(keys, describe(at, events))
	}
	slices.SortFunc(keys, func(a, b Key) int {
		return cmp.Or(a.since.Compare(b.since), cmp.Compare(a.Key, b.Key), cmp.Compare(a.Topic, b.Topic))
	})
	return keys, nil
}

// match gives each row the state of its record, and leaves out those that were applied meanwhile.
func (g *Group) match(ctx context.Context, key string, rows, records map[place][]Event) (map[place][]Event, error) {
	current, err := g.rows(ctx, key)
	matched := map[place][]Event{}
	for at, events := range current {
		known := map[string]Event{}
		for _, row := range rows[at] {
			known[row.ID] = row
		}
		for _, record := range records[at] {
			// An event that has failed again is dead, although its retry looks unread until the group's next commit.
			if row, ok := known[record.ID]; ok && (row.State != Dead || record.State != Retrying) {
				record.At, record.State = row.At, strings.Replace(record.State, orphan, Dead, 1)
				known[record.ID] = record
			}
		}
		for _, row := range events {
			if e, ok := known[row.ID]; ok {
				matched[at] = append(matched[at], e)
			}
		}
	}
	return matched, err
}

// compare orders a key's events as its consumer does, by the times of their rows. Without those, only the offsets are left.
func (g *Group) compare(a, b Event) int {
	if g.Table != nil && !a.At.Equal(b.At) {
		return a.At.Compare(b.At)
	}
	return cmp.Compare(a.Offset, b.Offset)
}

func describe(at place, events []Event) Key {
	events = slices.CompactFunc(events, func(a, b Event) bool { return a.ID == b.ID })
	if first := events[0]; first.State == orphan {
		events = slices.Insert(events, 0, Event{State: Lost, At: first.At, since: first.since})
	}
	first, since := events[0], events[0].At
	if !first.since.IsZero() && first.since.Before(since) {
		since = first.since
	}
	k := Key{Key: at.key, Topic: at.topic, EventID: ops.NullString(first.ID), State: first.State, Waiting: len(events) - 1,
		BlockedAt: ops.NullTime(since), Error: ops.NullString(first.Error), Events: events, since: since}
	for _, e := range events {
		if e.State == Lost {
			k.Lost++
		}
	}
	return k
}

func tooMany() error {
	return diagnosis.Conflict.New("blocked keys", fmt.Sprintf("more than %d events are set aside", maxEvents)).
		Say("select one key, or replay some with ").Run("postrider deadletters replay --group GROUP --key KEY")
}

// selects accepts a key as it is, or as a listing shows it.
func selects(key string, raw []byte) bool {
	return len(raw) > 0 && (key == "" || key == string(raw) || key == inbox.KeyText(raw))
}

func (g *Group) rows(ctx context.Context, key string) (map[place][]Event, error) {
	if g.Table == nil {
		return nil, nil
	}
	d, args := g.Table.DB(), []any{g.Name}
	where := "record_key IS NOT NULL"
	if key != "" {
		where, args = fmt.Sprintf("record_key IN (%s, %s)", d.Param(2), d.Param(3)), append(args, strings.ToValidUTF8(key, "?"), inbox.KeyText([]byte(key)))
	}
	rows, err := g.Table.Query(ctx, fmt.Sprintf("SELECT topic, record_key, event_id, kafka_partition, kafka_offset, %s FROM inbox_parked WHERE consumer_group = %s AND %s LIMIT %d",
		d.RFC3339("parked_at"), d.Param(1), where, maxEvents+1), args...)
	switch {
	case err != nil && (db.NoTable(err) || db.Denied(err)):
		return nil, ErrNoTable
	case err != nil:
		return nil, fmt.Errorf("read inbox_parked: %w", err)
	case len(rows) > maxEvents:
		return nil, tooMany()
	}
	events := map[place][]Event{}
	for _, r := range rows {
		at := place{r[0].String, r[1].String}
		parked, _ := time.Parse(time.RFC3339Nano, r[5].String)
		events[at] = append(events[at], Event{ID: r[2].String, State: Lost, Partition: int32(r.Int(3)), Offset: r.Int(4), At: parked})
	}
	return events, nil
}

// InTable reports whether the database has set-aside events of the group. If not, it may be another service's.
func (g *Group) InTable(ctx context.Context) (bool, error) {
	d := g.Table.DB()
	rows, err := g.Table.Query(ctx, d.TableExists([]string{"inbox_parked"}))
	if len(rows) > 0 {
		rows, err = g.Table.Query(ctx, "SELECT 1 FROM inbox_parked WHERE consumer_group = "+d.Param(1)+" LIMIT 1", g.Name)
	}
	if err != nil && db.Denied(err) {
		return false, nil
	}
	return len(rows) > 0, err
}
