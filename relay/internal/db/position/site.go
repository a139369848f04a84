package position

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/postrider/postrider/relay"
)

const (
	maxAddresses = 8
	maxWitnessID = 200 // Offset metadata is limited, and a text id is not.
)

// Site is where a relay's table is now, and where it has been while the relay ran. It is safe for concurrent use.
type Site struct {
	// Server is nil if only the table's name is known. The other fields are optional unless Address is set.
	Server
	// Address is a digest of the hosts in database.url.
	Address string
	// Identity names the table as it is now.
	Identity func(context.Context) (string, error)
	// History looks for the event that was published last.
	History func(context.Context, Witness) (History, error)
	// Reused reports whether a witness's row now holds another event.
	Reused func(context.Context, Witness) (bool, error)
	// Inherit runs before a relay joins a group without members, and may mark rows that were already published.
	Inherit func(context.Context, Inheritance) error
	// FindReplays tells which of the given rows an operator may have queued again since they were published.
	FindReplays func(context.Context, map[relay.RowID]bool) (map[relay.RowID]bool, error)
	// MoveCommand is what an operator runs to confirm that this table replaces the bound one.
	MoveCommand string
	// Confirmed is set while that command runs. Other commands that bind the name refuse a copy.
	Confirmed bool
	// Cloned makes a reset bind the name to the table that this one was copied from.
	Cloned bool
	// NoLanes is set for a relay that joins no group. Holds reports whether the table has a binding's Sample.
	NoLanes bool
	Holds   func(context.Context, Witness) (bool, error)
	// Ledger is set by the group that is given this Site.
	Ledger Ledger

	mu        sync.Mutex
	table     string
	origin    *Origin // nil until Refresh has succeeded
	used      []Origin
	addresses []string
	inherited Witness
	last      struct{ row, id, aggregate string }
}

// Ledger is the binding in Kafka, as a relay without lanes uses it.
type Ledger interface {
	// Load creates the control topic if it is missing. It returns the zero value if the name is free.
	Load(context.Context) (Binding, error)
	Save(context.Context, Binding) error
	// Refuse explains that this table is a copy of the bound one.
	Refuse(Binding) error
}

// Inheritance is what is known when a table takes an outbox over.
type Inheritance struct {
	Relation Relation
	Last     Witness
	Expired  bool // the group's offsets are gone, and with them some of the progress
	// Listed reports whether the saved progress lists a row, so that a takeover will mark it.
	Listed func(context.Context, relay.RowID) (bool, error)
}

// SiteOf returns the Site of a relay with these options. server may be nil, or a Site already.
func SiteOf(table string, server Server) *Site {
	s, ok := server.(*Site)
	if !ok {
		s = &Site{Server: server}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.table = table
	return s
}

// Refresh asks the server, and reports whether it is another one than before, or has gone down or come up.
func (s *Site) Refresh(ctx context.Context) (changed bool, err error) {
	if s.Server == nil {
		return false, nil
	}
	now, err := s.Origin(ctx)
	table := s.Table()
	if before := s.Binding().Origin; err == nil && before != nil && !before.SameServer(now) && s.Identity != nil {
		table, err = s.Identity(ctx) // An upgrade changes it under a running relay.
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	before := s.origin
	if err != nil {
		if before != nil {
			changed, before.Down = !before.Down, true
		}
		return changed, fmt.Errorf("identify the database server: %w", err)
	}
	if now.Since = time.Now().UnixMilli(); before != nil {
		now.Since, changed = before.Since, !now.SameServer(*before) || now.Down != before.Down
	}
	if s.origin, s.table = &now, table; !slices.ContainsFunc(s.used, now.SameServer) {
		s.used = append(s.used, now)
	}
	return changed, nil
}

// Table returns the table's identity at the latest Refresh.
func (s *Site) Table() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.table
}

// HasUsed reports whether an origin is of this table, on a server that this relay has been on.
func (s *Site) HasUsed(o *Origin) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return o != nil && slices.ContainsFunc(s.used, o.SameServer)
}

// Adopt carries over what an accepted binding knows. The addresses of a server that was left for another address are
// dropped, so that it is not taken for a successor if it comes back.
func (s *Site) Adopt(bound *Origin) {
	if bound == nil {
		return
	}
	addresses, same := strings.Fields(bound.Addresses), s.HasUsed(bound)
	s.mu.Lock()
	defer s.mu.Unlock()
	if same || slices.Contains(addresses, s.Address) {
		s.addresses = append(s.addresses, addresses...)
		slices.Sort(s.addresses)
		s.addresses = slices.Compact(s.addresses)
	}
	if s.inherited == (Witness{}) {
		s.inherited = bound.Last
	}
}

// Published records the event that Kafka has acknowledged last.
func (s *Site) Published(e *relay.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(e.Row) <= maxWitnessID {
		s.last.row, s.last.id, s.last.aggregate = string(e.Row), e.ID, e.AggregateID
	}
}

// WitnessOf returns the Witness of a row. An event id can be as weak as a row id, so the aggregate counts too.
func WitnessOf(row, eventID, aggregateID string) Witness {
	return Witness{row, relay.HashEvent(eventID + "\x00" + aggregateID)}
}

// Binding returns what to store about this table. It makes no request.
func (s *Site) Binding() Binding {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.origin == nil {
		return Binding{Table: s.table, Cloned: s.Cloned}
	}
	origin := *s.origin
	if origin.Last = s.inherited; s.last.row != "" {
		origin.Last = WitnessOf(s.last.row, s.last.id, s.last.aggregate)
	}
	origin.Addresses = s.Address
	for _, address := range s.addresses[:min(len(s.addresses), maxAddresses)] {
		if address != s.Address {
			origin.Addresses += " " + address
		}
	}
	return Binding{Table: s.table, Origin: &origin, NoLanes: s.NoLanes}
}
