// Package binding keeps a relay on a copy of the database, or on another table, out of an outbox's lanes. It fetches the
// binding that Kafka holds and applies position.Site.Relate, which is the rule.
//
// The binding is part of each lane's offset metadata. Offsets expire while no relay runs, so it is also a record in the
// control topic. A Guard starts no goroutine; a relay runs Watch for as long as it is a member.
package binding

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/broker/control"
	"github.com/postrider/postrider/relay/internal/broker/progress"
	"github.com/postrider/postrider/relay/internal/db/position"
)

// Guard checks one table against the binding of an outbox name.
type Guard struct {
	topic   *control.Topic
	site    *position.Site
	member  Member      // set by Watch, for its own use
	unsaved atomic.Bool // The record could not be written.
	// unlisted means that the lanes' metadata, when Watch last read it, lacked this relay's database address.
	unlisted atomic.Bool
}

// New makes no request. server may be nil.
func New(topic *control.Topic, server position.Server) *Guard {
	g := &Guard{topic: topic, site: position.SiteOf(topic.Table, server)}
	g.site.Ledger, topic.FindReplays = ledger{g}, g.site.FindReplays
	return g
}

// Current returns the binding to store for this table. It makes no request.
func (g *Guard) Current() position.Binding {
	b := g.site.Binding()
	b.Relay = g.topic.Relay
	return b
}

// Check fails if a relay on this table would be refused. It changes nothing.
func (g *Guard) Check(ctx context.Context) error {
	_, err := g.admit(ctx, false)
	return err
}

// Admit must succeed before a relay joins the group. It lets the table take over what is known of the outbox.
func (g *Guard) Admit(ctx context.Context) error {
	c, err := g.admit(ctx, false)
	if err != nil {
		return err
	}
	return g.inherit(ctx, c)
}

// CheckLane refuses the takeover of a lane that another outbox, or a later release, has committed to since Admit. Otherwise it
// adopts the addresses in the lane's metadata, which this relay is about to replace.
func (g *Guard) CheckLane(o control.Offset) error {
	b, table := o.Metadata.Binding, g.site.Table()
	if err := o.CheckFormat(); err != nil {
		return err
	}
	// Whether an equal name is on the same server is for Admit and Watch to decide.
	if b.Table == "" || position.SameTable(b.Table, table) || b.Origin != nil && position.SameNames(b.Table, table) {
		g.site.Adopt(b.Origin)
		return nil
	}
	return g.refusal(comparison{Inheritance: position.Inheritance{Relation: position.Another}, bound: b})
}

// AdmitReset is Admit for a reset of so many lanes. It refuses only a copy that no operator has confirmed.
func (g *Guard) AdmitReset(ctx context.Context, lanes int32) (err error) {
	if g.site.Server == nil {
		return nil
	}
	var c comparison
	if _, err = g.site.Refresh(ctx); err == nil && lanes > 0 {
		c, err = g.compare(ctx, lanes)
	}
	g.topic.Recognized.Store(err == nil && c.Relation <= position.Successor)
	if c.Relation <= position.Successor {
		g.site.Adopt(c.bound.Origin)
	}
	switch {
	case err != nil:
		return err
	case c.Relation == position.Copy && g.site.Address != "" && !g.site.Confirmed:
		return g.refusal(c)
	case c.bound.Table == "":
		c.Relation = position.Another
	}
	if g.site.Inherit == nil {
		return nil
	}
	c.Listed = g.listed
	return g.site.Inherit(ctx, c.Inheritance)
}

// comparison is how this relay's table relates to the one that the outbox name is bound to.
type comparison struct {
	position.Inheritance
	bound position.Binding
	lanes []control.Offset
}

// compare needs a refreshed site.
func (g *Guard) compare(ctx context.Context, lanes int32) (s comparison, err error) {
	if s.lanes, err = g.topic.FetchOffsets(ctx, control.AllLanes(lanes), false); err != nil {
		return s, err
	}
	// The lane that published last knows the most of the history.
	slices.SortStableFunc(s.lanes, func(a, b control.Offset) int { return cmp.Compare(b.Metadata.At, a.Metadata.At) })
	var bindings []position.Binding
	for _, l := range s.lanes {
		if l.Metadata.Table != "" {
			bindings = append(bindings, l.Metadata.Binding)
		}
	}
	// Offsets without metadata have not expired. An operator has reset them with Kafka's tools, to free the name.
	if !slices.ContainsFunc(s.lanes, func(l control.Offset) bool { return l.Offset >= 0 }) {
		stored, err := g.topic.LastHeader(ctx, progress.BindingKey, control.LastStable)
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
		s.bound, s.Inheritance = position.Binding{}, position.Inheritance{}
	}
	s.Expired = s.Expired || s.bound.NoLanes // No progress was ever saved.
	return s, err
}

// listed implements position.Inheritance.Listed.
func (g *Guard) listed(ctx context.Context, row relay.RowID) (bool, error) {
	state, _, err := g.topic.ReadState(ctx, false)
	return slices.ContainsFunc(append(state.Sent, state.Old...), func(s relay.SentRow) bool { return s.Row == row }), err
}

// inherit takes over what is known of the outbox, once admit has accepted this table.
func (g *Guard) inherit(ctx context.Context, s comparison) error {
	if s.Listed = g.listed; g.topic.Flows == 0 { // At-least-once delivery saves no progress, and repeats such a row.
		s.Listed = func(ctx context.Context, row relay.RowID) (bool, error) {
			_, err := g.listed(ctx, row) // A newer release's progress must still stop this relay.
			return true, err
		}
	}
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
		g.Save(ctx)
	}
	return nil
}

// Save writes the binding's record. It must not hold up a start, because the record matters only if the offsets expire.
// If it fails, Watch tries again.
func (g *Guard) Save(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, originTimeout)
	defer cancel()
	err := g.write(ctx, g.site.Binding())
	if g.unsaved.Store(err != nil); err != nil {
		g.topic.Conn.Log.Debug("cannot record the outbox's table in the control topic", "error", err.Error())
	}
}

func (g *Guard) write(ctx context.Context, b position.Binding) error {
	b.Relay = g.topic.Relay
	value, _ := json.Marshal(b) // Every field encodes.
	results, err := g.topic.Produce(ctx, progress.BindingRecord(g.topic.Name, value))
	return cmp.Or(err, results.FirstErr())
}

// refusal explains why this table does not inherit the outbox.
func (g *Guard) refusal(s comparison) error {
	b, table := s.bound, g.site.Table()
	switch {
	case b.Cloned:
		return &relay.SetupError{Kind: relay.SetupConflict, Thing: "outbox " + g.topic.Outbox,
			Reason: "its table is a copy of " + b.Table + ", and has unsent events of that outbox",
			Fix: "if it is a backup, leave it out with discover.except\n" +
				"to relay it, delete the rows that it must not publish, then run: postrider lanes reset"}
	case g.site.MoveCommand != "" && s.Relation != position.Copy && isParkedTableOf(table, b.Table):
		return &relay.SetupError{Kind: relay.SetupConflict, Thing: "outbox.name " + g.topic.Outbox,
			Reason: fmt.Sprintf("belongs to %s, which was polled (relay %s); this relay is in log-only mode", b.Table, b.Relay),
			Fix:    "to change the mode, stop all relays and run: postrider mode apply\nif that is another outbox, give this one a unique outbox.name"}
	case s.Relation == position.Copy && position.SameNames(b.Table, table):
		return g.copyRefused(fmt.Sprintf("belongs to %s (relay %s) on a server at another address, and nothing shows that this server has replaced it", b.Table, b.Relay))
	case b.Table == table:
		return g.boundElsewhere(fmt.Sprintf("belongs to %s on another server, which holds different events (relay %s)", b.Table, b.Relay))
	case s.Relation == position.Copy, position.SameNames(b.Table, table), g.site.MoveCommand != "" && !position.SameDatabase(b.Table, table):
		return g.copyRefused(fmt.Sprintf("belongs to %s (relay %s); this relay is on %s", b.Table, b.Relay, table))
	}
	return g.boundElsewhere(fmt.Sprintf("belongs to %s (relay %s); this relay is on %s", b.Table, b.Relay, table))
}

// isParkedTableOf compares two identities. It does not recognize a long name, whose parked table is named with a hash.
func isParkedTableOf(parked, polled string) bool {
	i := strings.LastIndex(parked, "_parked")
	return i >= 0 && position.SameNames(parked[:i]+parked[i+len("_parked"):], polled)
}

func (g *Guard) copyRefused(reason string) error {
	return &relay.SetupError{Kind: relay.SetupConflict, Thing: "outbox.name " + g.topic.Outbox, Reason: reason, Fix: strings.Join([]string{
		"if this database is a copy, such as staging, give it a unique outbox.name and its own topics",
		"if it replaces the other (a switchover, an upgrade, a restore), stop all relays and run: " + cmp.Or(g.site.MoveCommand, "postrider lanes reset")}, "\n")}
}

func (g *Guard) boundElsewhere(reason string) error {
	return &relay.SetupError{Kind: relay.SetupConflict, Thing: "outbox.name " + g.topic.Outbox, Reason: reason,
		Fix: "if that is another outbox, give this one a unique outbox.name\n" +
			"if this table replaces the other (a rename, a move, a restore), " + control.HintReset + "\n" +
			"if relay.after_send changed to or from leave, stop all relays and run: postrider mode apply"}
}
