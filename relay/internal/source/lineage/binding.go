package lineage

import (
	"context"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db/position"
)

// Binding is what Kafka holds about the table that an outbox name belongs to. Its JSON form is permanent.
type Binding struct {
	Relay  string           `json:"relay"`
	Table  string           `json:"table"` // It is a store's Identity, or empty if the name is not bound.
	Origin *position.Origin `json:"origin,omitempty"`
	// Cloned is set on the name of a tenant that was found to be a copy of Table.
	Cloned bool `json:"cloned,omitempty"`
	// NoLanes is set by a relay that joins no group. Unrelated tables may share its name, so it records a Sample of
	// its own table to tell them from copies.
	NoLanes bool   `json:"no_lanes,omitempty"`
	Sample  Sample `json:"sample,omitzero"`
	// Stopped is set by a relay with a group.instance.id, which the group still lists after it has stopped.
	Stopped bool `json:"stopped,omitempty"`
}

// origin returns the zero value for the releases that recorded none.
func (b Binding) origin() position.Origin {
	if b.Origin == nil {
		return position.Origin{}
	}
	return *b.Origin
}

// Merge returns own, with what a stored binding of the same outbox adds to it: more addresses, and an event that was
// published later. Without it, a relay that has been standing by would overwrite both with what it knew at its start.
func Merge(stored, own Binding) Binding {
	if stored.Origin == nil || own.Origin == nil {
		return own
	}
	merged := *own.Origin
	merged.Addresses = joinDigests(merged.Addresses, stored.Origin.Addresses)
	merged.Numbers = merged.Numbers.With(stored.Origin.Numbers)
	if was := stored.Origin; was.Last != (position.Witness{}) && was.LastAt >= merged.LastAt {
		merged.Last, merged.LastAt = was.Last, was.LastAt
	}
	if own.Origin = &merged; own.NoLanes && own.Sample == (Sample{}) {
		own.Sample = stored.Sample
	}
	return own
}

// Covers reports whether writing own over b would add nothing but the last published event.
func (b Binding) Covers(own Binding) bool {
	was, now := b.origin(), own.origin()
	return position.SameTable(b.Table, own.Table) && b.NoLanes == own.NoLanes && b.Sample == own.Sample &&
		was.SameServer(now) && was.Instance == now.Instance && was.Handover == now.Handover && hasDigests(was.Addresses, now.Addresses) &&
		was.Numbers.Near(now.Numbers)
}

// Lane is the binding in one lane's offset metadata.
type Lane struct {
	Binding
	Live bool // The relay that wrote it is another member of the group.
}

// Stored is what Kafka knows of an outbox name.
type Stored struct {
	Lanes []Lane
	// Record is the binding in the control topic, which outlasts the offsets and also has the standbys' addresses.
	Record Binding
	// Expired means that the group has no offsets. Offsets without a binding are different: an operator has reset
	// them with Kafka's tools, to free the name.
	Expired bool
	// Running means that the group has other members.
	Running bool
	// Listed reports whether the saved progress lists a row, so that a takeover will mark it.
	Listed func(context.Context, event.RowID) (bool, error)
}

// bindings returns those that a table is compared with. Lanes can differ for a few seconds after a failover.
func (st Stored) bindings(s *Site) (bindings []Binding) {
	onlyRecord := s.NoLanes || slices.ContainsFunc(st.Lanes, func(l Lane) bool { return l.NoLanes })
	if st.Expired || st.Record.NoLanes && onlyRecord {
		return []Binding{st.Record}
	}
	recorded := slices.ContainsFunc(st.Lanes, func(l Lane) bool { return l.Origin != nil })
	for _, l := range st.Lanes {
		// A release that records no origin must not let a copy pass that the other lanes would stop.
		if l.Table == "" || l.Origin == nil && recorded && position.SameNames(l.Table, s.Name()) {
			continue
		}
		i := slices.IndexFunc(bindings, func(b Binding) bool { return b.Table == l.Table && b.origin().SameServer(l.origin()) })
		if i < 0 {
			bindings = append(bindings, l.Binding)
		} else {
			bindings[i] = Merge(l.Binding, bindings[i])
		}
	}
	for i, b := range bindings {
		lane, record := b.origin(), st.Record.origin()
		if position.SameNames(b.Table, st.Record.Table) && record.Handover == lane.Handover &&
			(lane.SameServer(record) || shareDigest(lane.Addresses, strings.Fields(record.Addresses))) {
			bindings[i] = Merge(st.Record, b)
		}
	}
	return bindings
}
