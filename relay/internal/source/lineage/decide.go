// Package lineage decides whether a table may publish under an outbox's name, and whether it may have published more than
// it shows. Relays, doctor and the commands that bind a name all call Decide, and then act on its answer.
//
// A copy and a successor can have equal contents. What tells them apart is that a failover happens behind an address that the
// relays already use, while a copy gets an address of its own. Anything else is for an operator to declare.
//
// Package store implements Table, and package binding reads and writes what Kafka holds.
package lineage

import (
	"context"

	"github.com/postrider/postrider/relay/internal/source/db/position"
)

// Intent is what the caller of Decide is about to do.
type Intent int

// The intents.
const (
	Start   Intent = iota // A relay starts, or doctor asks whether it would.
	Rebind                // A command gives the name to another table of the same database, as a change of mode does.
	Confirm               // An operator has said that this table replaces the bound one.
)

// Relation is what a table is to the bound one. Earlier values are closer.
type Relation int

// Only the first two inherit the outbox without an operator.
const (
	Same      Relation = iota // It is the bound table, or the name is free.
	Successor                 // It has taken the other's place, as after a restart, a failover or an upgrade.
	Copy                      // It exists beside the other, or nothing shows that it does not.
	Another
)

// Decision is the result of Decide.
type Decision struct {
	Relation Relation
	Bound    Binding // It is the zero value if the name is free.
	// Refusal is a Diagnosis if the caller must not go on. With Provisional, running relays may yet lift it by
	// leaving the group or by following a restart, so the caller asks again until a dead one would have expired.
	Refusal     error
	Provisional bool
	Search      Search
}

// Decide changes nothing. The site must have been refreshed.
func Decide(ctx context.Context, s *Site, st Stored, intent Intent) (d Decision, err error) {
	if d.Bound, d.Relation, err = s.closest(ctx, st); err != nil {
		return d, err
	}
	switch {
	case intent == Confirm:
	case d.Relation == Copy:
		d.Refusal, d.Provisional = s.refuse(d), st.Running && position.SameTable(d.Bound.Table, s.Name())
	case d.Relation != Another, intent == Rebind:
	case s.NoLanes: // Without lanes, a name is not exclusive.
	case d.Bound.NoLanes: // So the other table has no claim to it.
		d = Decision{}
	default:
		d.Refusal = s.refuse(d)
	}
	if s.Table == nil {
		return d, nil
	}
	if d.Relation != Another {
		s.judgeMembers(st.Lanes, &d)
	}
	if d.Refusal == nil && !st.Running {
		d.Search, err = s.chooseSearch(ctx, st, d, intent)
	}
	return d, err
}

// closest returns the binding that the table is most closely related to, unless one has other names.
func (s *Site) closest(ctx context.Context, st Stored) (closest Binding, relation Relation, err error) {
	for i, b := range st.bindings(s) {
		r, err := s.relate(ctx, b)
		if err == nil && r > Successor && !b.Cloned && (b.NoLanes || s.NoLanes) {
			r, err = s.relateBySample(ctx, b)
		}
		if err != nil || !position.SameNames(b.Table, s.Name()) {
			return b, r, err
		}
		if i == 0 || r < relation {
			closest, relation = b, r
		}
	}
	return closest, relation, nil
}

// relate is the one rule by which a table inherits an outbox, on every database and in every mode.
func (s *Site) relate(ctx context.Context, b Binding) (Relation, error) {
	own, was := s.Binding(), b.origin()
	// Without PostgreSQL's system identifier on both sides, nothing tells a server from its dump.
	unchanged := position.SameTable(b.Table, own.Table) && position.LacksSystem(b.Table) == position.LacksSystem(own.Table)
	switch {
	case b.Table == "", unchanged && (b.Origin == nil || s.Table == nil):
		return Same, nil
	case b.Cloned:
		return Copy, nil
	case s.Table == nil, b.Origin == nil, !position.SameNames(b.Table, own.Table):
		return Another, nil
	case s.HasUsed(b.Origin):
		return Same, nil
	}
	if differs, err := s.contradicts(ctx, b); differs || err != nil {
		return Another, err
	}
	unrecorded := was.Addresses == "" // Releases before 0.4.0 record none.
	known := s.Addresses.In(was.Addresses) || unrecorded && unchanged
	if from := was.Handover.From; from != "" && (!unchanged || from == own.Origin.Process()) {
		known = false // The relays' address still leads to the server that an operator has replaced.
	}
	known = known || s.Addresses.In(was.Handover.To) || s.Addresses.listed

	// A MySQL table has another identity once its schema is recreated, although its server is the same.
	recreated := known && was.Server == own.Origin.Server
	if !position.SameTable(b.Table, own.Table) && !recreated {
		if continues, err := s.Continues(ctx, was.Last); !continues || err != nil {
			return Another, err
		}
	}
	if known {
		return Successor, nil
	}
	return Copy, nil
}

// contradicts reports whether a row holds another event than it did in the bound table.
func (s *Site) contradicts(ctx context.Context, b Binding) (bool, error) {
	// In log-only mode, the last published row need not be one of the parked table.
	if !s.LogOnly && (position.LacksSystem(b.Table) || position.LacksSystem(s.Name())) {
		found, err := s.Find(ctx, b.Origin.Last)
		return found == Reused, err
	}
	return s.Contradicts(ctx, *b.Origin)
}

// relateBySample tells a copy from an unrelated table, which may share the name of an outbox without lanes.
func (s *Site) relateBySample(ctx context.Context, b Binding) (Relation, error) {
	if copied, err := s.holds(ctx, b.Sample); !copied {
		return Another, err
	}
	return Copy, nil
}

// judgeMembers overrides a decision if a running relay works on another server, or does not say on which.
func (s *Site) judgeMembers(lanes []Lane, d *Decision) {
	for _, l := range lanes {
		if l.Live && (l.Origin == nil || s.IsRival(l.Binding)) {
			d.Refusal, d.Provisional = s.RefuseRival(l.Binding), true
			return
		}
	}
}

// IsRival reports whether a binding was written from another writable server. After a failover, its relay soon dies, follows,
// or reports that server as down. If it does none of these, both servers are in use, and one is a copy.
func (s *Site) IsRival(b Binding) bool {
	return b.Origin != nil && !b.Origin.Down && !s.HasUsed(b.Origin)
}

// CheckLane refuses a lane that another outbox has committed to since Decide. Whether a table of the same name is on the same
// server is left to the watch for rivals.
func (s *Site) CheckLane(b Binding) error {
	if b.Table == "" || position.SameTable(b.Table, s.Name()) || b.Origin != nil && position.SameNames(b.Table, s.Name()) {
		return nil
	}
	return s.refuse(Decision{Relation: Another, Bound: b})
}
