package position

import (
	"context"
	"regexp"
	"slices"
	"strings"
)

// Binding is what Kafka holds about the table that an outbox name belongs to. Its JSON form is permanent.
type Binding struct {
	Relay  string  `json:"relay"`
	Table  string  `json:"table"` // a store's Identity; empty if the name is not bound
	Origin *Origin `json:"origin,omitempty"`
	// Cloned is set on the name of a tenant that was found to be a copy of Table.
	Cloned bool `json:"cloned,omitempty"`
	// NoLanes is set by a relay that joins no group. Unrelated tables may share its name, so it records a Sample of
	// its own table to tell them from copies.
	NoLanes bool    `json:"no_lanes,omitempty"`
	Sample  Witness `json:"sample,omitzero"`
}

// Relation is what a relay's table is to the table of a Binding. Earlier values are closer.
type Relation int

// Only the first two inherit the outbox without an operator.
const (
	Same      Relation = iota
	Successor          // it has taken the other's place, as after a restart, a failover or an upgrade
	Copy               // it exists beside the other, or nothing shows that it does not
	Another
)

// History is whether a table has what was published from the bound one.
type History int

// The states of a History.
const (
	Lacks     History = iota // the last event is absent, which pruning can also cause
	Unmarked                 // it is there, but not as sent
	Continues                // it is there, or nothing was published
)

// incarnation matches the parts of an identity that an upgrade or a restore changes.
var incarnation = regexp.MustCompile(`^PostgreSQL -?\d+, |, made [^,]*$`)

// UnknownSystem takes the place of a PostgreSQL system identifier that cannot be read. Earlier releases take it for an upgrade's.
const UnknownSystem = "0"

func lacksSystem(identity string) bool {
	return strings.HasPrefix(identity, "PostgreSQL "+UnknownSystem+", ")
}

// SameTable reports whether two identities are equal in all that both of their users could read. Privileges decide
// whether an identity has PostgreSQL's system identifier, or the time at which a MySQL schema was made.
func SameTable(a, b string) bool {
	partial := func(identity string) bool { return lacksSystem(identity) || !incarnation.MatchString(identity) }
	return a == b || (partial(a) || partial(b)) && SameNames(a, b)
}

// Names returns the part of an identity that SameNames compares.
func Names(identity string) string { return incarnation.ReplaceAllString(identity, "") }

// SameNames reports whether two identities have the same database and table name.
func SameNames(a, b string) bool {
	return Names(a) == Names(b)
}

// SameDatabase reports whether two identities differ at most in the table's name.
func SameDatabase(a, b string) bool {
	a, _, _ = strings.Cut(a, ", table ")
	b, _, _ = strings.Cut(b, ", table ")
	return SameNames(a, b)
}

// Relate is the one rule by which a table inherits an outbox, on every database and in every mode.
//
// A copy and a successor can have equal contents. What tells them apart is that a failover happens behind the address
// that the relays already use, while a copy gets an address of its own. A new address is therefore accepted only if the
// old server was last seen down and this one has everything that was published. Without a system identifier it never
// is, because a restored dump would pass too.
//
// Relate does not know who is running. A relay that is at work on another writable server makes any table a copy.
func (s *Site) Relate(ctx context.Context, b Binding) (Relation, error) {
	relation, err := s.relate(ctx, b)
	if err != nil || relation <= Successor || b.Cloned || !b.NoLanes && !s.NoLanes {
		return relation, err
	}
	if s.Holds == nil {
		return Another, nil
	}
	// Without lanes the name is not exclusive, so a table is a copy only if it has a row of the bound one.
	if copied, err := s.Holds(ctx, b.Sample); !copied {
		return Another, err
	}
	return Copy, nil
}

func (s *Site) relate(ctx context.Context, b Binding) (Relation, error) {
	table := s.Table()
	// A missing system identifier has rules of its own below, because nothing else tells a server from its dump.
	same := SameTable(b.Table, table) && lacksSystem(b.Table) == lacksSystem(table)
	switch {
	case b.Table == "", same && (b.Origin == nil || s.Server == nil), s.HasUsed(b.Origin) && SameNames(b.Table, table):
		return Same, nil
	case b.Cloned:
		return Copy, nil
	case b.Origin == nil, s.Server == nil, !SameNames(b.Table, table):
		return Another, nil
	}
	if differs, err := s.Contradicts(ctx, *b.Origin); differs || err != nil {
		return Another, err
	}
	// Earlier releases, and programs that assemble a relay themselves, record no address.
	unrecorded := b.Origin.Addresses == "" || s.Address == ""
	known := slices.Contains(strings.Fields(b.Origin.Addresses), s.Address)
	unidentified := !unrecorded && (lacksSystem(b.Table) || lacksSystem(table))
	switch {
	case unidentified && known: // Only another event in the last row can show that this is another database.
		if reused, err := s.Reused(ctx, b.Origin.Last); reused || err != nil {
			return Another, err
		}
		return Successor, nil
	case same && (known || unrecorded):
		return Successor, nil
	case known && b.Origin.Server == s.Binding().Origin.Server: // The table was recreated on a server that has restarted.
		return Successor, nil
	case unrecorded:
		return Another, nil
	}
	history, err := s.History(ctx, b.Origin.Last)
	switch {
	case history != Lacks && (known || same && b.Origin.Down && !unidentified):
		return Successor, err
	case history != Lacks, same:
		return Copy, err
	}
	return Another, err
}

// Closest returns the binding that this table is most closely related to. Lanes can differ for a few seconds after a
// failover. Those of releases that record no origin count only if there are no others, or if they name another table.
func (s *Site) Closest(ctx context.Context, bindings []Binding) (closest Binding, relation Relation, err error) {
	recorded := slices.ContainsFunc(bindings, func(b Binding) bool { return b.Origin != nil })
	seen := map[Origin]bool{}
	for _, b := range bindings {
		if b.Table == "" || b.Origin == nil && recorded && SameNames(b.Table, s.Table()) || b.Origin != nil && seen[*b.Origin] {
			continue
		}
		if b.Origin != nil {
			seen[*b.Origin] = true
		}
		r, err := s.Relate(ctx, b)
		if err != nil || !SameNames(b.Table, s.Table()) {
			return b, r, err
		}
		if closest.Table == "" || r < relation {
			closest, relation = b, r
		}
	}
	return closest, relation, nil
}
