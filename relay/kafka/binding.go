package kafka

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/db/position"
)

// An outbox name is bound to a table by the metadata of its lanes' offsets. Those expire while no relay runs, so the
// binding is also a header on an empty progress record, which every release can read past.
const (
	bindingLane int32 = 0
	bindingKey        = "binding" // of the record and of its header
)

// standing is how this relay's table relates to the one that the outbox name is bound to.
type standing struct {
	position.Inheritance
	bound position.Binding
	lanes []left
}

// readStanding needs a refreshed site.
func (g *Group) readStanding(ctx context.Context, lanes int32) (s standing, err error) {
	if s.lanes, err = g.offsetFetch(ctx, allLanes(lanes), false); err != nil {
		return s, err
	}
	s.Listed = g.listed
	// The lane that published last knows the most of the history.
	slices.SortStableFunc(s.lanes, func(a, b left) int { return cmp.Compare(b.note.At, a.note.At) })
	var bindings []position.Binding
	for _, l := range s.lanes {
		if l.note.Table != "" {
			bindings = append(bindings, l.note.Binding)
		}
	}
	// Offsets without metadata have not expired. An operator has reset them with Kafka's tools, to free the name.
	if !slices.ContainsFunc(s.lanes, func(l left) bool { return l.offset >= 0 }) {
		stored, err := g.lastHeader(ctx, bindingLane, bindingKey, toTheStable)
		if err != nil {
			return s, fmt.Errorf("read the binding of the outbox name: %w", err)
		}
		var b position.Binding
		if s.Expired = json.Unmarshal(stored, &b) == nil; s.Expired {
			bindings = append(bindings, b)
		}
	}
	if s.bound, s.Relation, err = g.site.Closest(ctx, bindings); s.bound.Origin != nil {
		s.Last = s.bound.Origin.Last
	}
	if s.bound.NoLanes && s.Relation == position.Another { // It has no claim to the name.
		s.bound, s.Inheritance = position.Binding{}, position.Inheritance{Listed: g.listed}
	}
	s.Expired = s.Expired || s.bound.NoLanes // No progress was ever saved.
	return s, err
}

// listed implements position.Inheritance.Listed. At-least-once delivery saves no progress, and repeats such a row.
func (g *Group) listed(ctx context.Context, row relay.RowID) (bool, error) {
	state, _, err := g.readState(ctx, false)
	atLeastOnce := g.o.Flows == 0 && g.keeper != nil
	return atLeastOnce || slices.ContainsFunc(state.Sent, func(s relay.SentRow) bool { return s.Row == row }), err
}

// lastHeader searches a lane backwards in growing spans, because the uncompacted part of its partition can be long.
func (g *Group) lastHeader(ctx context.Context, lane int32, key string, isolation int8) (value []byte, err error) {
	ends, err := g.ends(ctx, []int32{lane}, isolation)
	for to, n := ends[lane].offset, int64(64); err == nil && value == nil && to > 0; to, n = to-n, 8*n {
		err = g.readCommitted(ctx, lane, max(to-n, 0), to, func(r *kgo.Record) {
			for _, h := range r.Headers {
				if h.Key == key {
					value = bytes.Clone(h.Value)
				}
			}
		})
	}
	return value, err
}

// inherit takes over what is known of the outbox, once admit has accepted this table.
func (g *Group) inherit(ctx context.Context, s standing) error {
	if s.bound.Table != "" && g.site.Inherit != nil {
		members, err := g.members(ctx)
		if err == nil && len(members) == 0 {
			err = g.site.Inherit(ctx, s.Inheritance)
		}
		if err != nil {
			return err
		}
	}
	g.site.Adopt(s.bound.Origin)
	if mine, was := g.site.Binding().Origin, s.bound.Origin; mine != nil &&
		(was == nil || !was.SameServer(*mine) || len(was.Addresses) != len(mine.Addresses)) {
		g.saveBinding(ctx, g.site.Binding())
	}
	return nil
}

// saveBinding must not hold up a start, because the record matters only if the offsets expire. If it fails,
// watchRivals tries again.
func (g *Group) saveBinding(ctx context.Context, b position.Binding) {
	ctx, cancel := context.WithTimeout(ctx, originTimeout)
	defer cancel()
	err := g.writeBinding(ctx, b)
	if g.bindingUnsaved.Store(err != nil); err != nil {
		g.log.Debug("cannot record the outbox's table in the control topic", "error", err.Error())
	}
}

func (g *Group) writeBinding(ctx context.Context, b position.Binding) error {
	b.Relay = g.o.Relay
	value, _ := json.Marshal(b) // Every field encodes.
	results, err := g.produceProgress(ctx, []*kgo.Record{{Topic: g.topic, Partition: bindingLane, Key: []byte(bindingKey),
		Value: encodeProgress(nil), Headers: []kgo.RecordHeader{{Key: bindingKey, Value: value}}}})
	return cmp.Or(err, results.FirstErr())
}

// refusal explains why this table does not inherit the outbox.
func (g *Group) refusal(s standing) error {
	b, table := s.bound, g.site.Table()
	switch {
	case b.Cloned:
		return &relay.SetupError{Kind: relay.SetupConflict, Thing: "outbox " + g.o.Name,
			Reason: "its table is a copy of " + b.Table + ", and has unsent events of that outbox",
			Fix: "if it is a backup, leave it out with discover.except\n" +
				"to relay it, delete the rows that it must not publish, then run: postrider lanes reset"}
	case s.Relation == position.Copy && position.SameNames(b.Table, table):
		return g.copyRefused(fmt.Sprintf("belongs to %s (relay %s) on a server at another address, and nothing shows that this server has replaced it", b.Table, b.Relay))
	case b.Table == table:
		return g.boundElsewhere(fmt.Sprintf("belongs to %s on another server, which holds different events (relay %s)", b.Table, b.Relay))
	case s.Relation == position.Copy, position.SameNames(b.Table, table), g.site.MoveCommand != "" && !position.SameDatabase(b.Table, table):
		return g.copyRefused(fmt.Sprintf("belongs to %s (relay %s); this relay is on %s", b.Table, b.Relay, table))
	}
	return g.boundElsewhere(fmt.Sprintf("belongs to %s (relay %s); this relay is on %s", b.Table, b.Relay, table))
}

func (g *Group) copyRefused(reason string) error {
	return &relay.SetupError{Kind: relay.SetupConflict, Thing: "outbox.name " + g.o.Name, Reason: reason, Fix: strings.Join([]string{
		"if this database is a copy, such as staging, give it a unique outbox.name and its own topics",
		"if it replaces the other (a switchover, an upgrade, a restore), stop all relays and run: " + cmp.Or(g.site.MoveCommand, "postrider lanes reset")}, "\n")}
}

func (g *Group) boundElsewhere(reason string) error {
	return &relay.SetupError{Kind: relay.SetupConflict, Thing: "outbox.name " + g.o.Name, Reason: reason,
		Fix: "if that is another outbox, give this one a unique outbox.name\n" +
			"if this table replaces the other (a rename, a move, a restore) or relay.after_send changed to or from leave, " + hintReset}
}
