package lineage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db/position"
)

// maxWitnessID bounds a recorded row id. Offset metadata is limited, and a text id is not.
const maxWitnessID = 200

// Finding is what a table has in the row that a witness names.
type Finding int

// The results of Table.Find.
const (
	Absent   Finding = iota // The row is gone, which pruning can also cause.
	Reused                  // The row holds another event.
	Unmarked                // The event is there, but not as sent.
	Sent                    // The event is there as sent, or there is no witness.
)

// Table is the table that a relay polls. In log-only mode, that is the parked table.
type Table interface {
	position.Server
	// Identity names the table as it is now.
	Identity(context.Context) (string, error)
	// Find looks for a published event.
	Find(context.Context, position.Witness) (Finding, error)
	// Continues reports whether the database has the last published event or, in log-only mode, the log position.
	Continues(context.Context, position.Witness) (bool, error)
	// Row reads a row with its payload, or returns nil.
	Row(ctx context.Context, id string) (*event.EventRow, error)
	// Waiting lists some of the unsent rows.
	Waiting(context.Context) ([]event.EventRow, error)
}

// Options are the parts of a Site that never change.
type Options struct {
	// Table is nil if only the table's name is known.
	Table
	Outbox        string
	EventIDPrefix string
	Addresses     Addresses
	NoLanes       bool // The relay joins no group.
	LogOnly       bool
	KeepsSent     bool // Published rows stay in the table.
	// Receipts means that rows have a receipt and a creation time. The first tells a resend from a restored row, and
	// the second tells a new row from an earlier one with the same contents.
	Receipts bool
	// Search carries out a starting relay's Decision.Search. It may be nil.
	Search func(context.Context, Decision) error
	// FindReplays tells which of the given rows an operator may have queued again. It may be nil.
	FindReplays func(context.Context, map[event.RowID]bool) (map[event.RowID]bool, error)
}

// Site is where a relay's table is now, and where it has been while the relay ran. It is safe for concurrent use.
type Site struct {
	Options

	mu   sync.Mutex
	own  Binding // Its Origin is nil until Refresh has succeeded, and is replaced instead of changed.
	used []position.Origin
	// published is an event that own does not show yet, because hashing each one would slow the relay down.
	published   struct{ row, id, aggregate string }
	needsSample bool
	numbers     position.Numbers // Own shows them only after current.
}

// NewSite makes no request. identity is the table's.
func NewSite(identity string, o Options) *Site {
	return &Site{Options: o, own: Binding{Table: identity, NoLanes: o.NoLanes}, numbers: position.Numbers{Prefix: position.Digest(o.EventIDPrefix)}}
}

// Refresh asks the server, and reports whether it is another one than before, or has gone down or come up.
func (s *Site) Refresh(ctx context.Context) (changed bool, err error) {
	if s.Table == nil {
		return false, nil
	}
	now, err := s.Origin(ctx)
	known := s.Binding()
	if err == nil && known.Origin != nil && !known.Origin.SameServer(now) {
		known.Table, err = s.Identity(ctx) // An upgrade changes it under a running relay.
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	before, first := s.own.origin(), s.own.Origin == nil
	if err != nil {
		// Only a group has a use for Down. In a record, 0.4.0 would take it as permission for a copy.
		if changed = !first && !before.Down && !s.NoLanes; changed {
			before.Down = true
			s.own.Origin = &before
		}
		return changed, fmt.Errorf("identify the database server: %w", err)
	}
	now.Since, now.Addresses = cmp.Or(before.Since, time.Now().UnixMilli()), s.Addresses.recorded
	s.own = Merge(s.own, Binding{Table: known.Table, Origin: &now, NoLanes: s.NoLanes})
	if !slices.ContainsFunc(s.used, now.SameServer) {
		s.used = append(s.used, now)
	}
	return !first && (!now.SameServer(before) || now.Down != before.Down), nil
}

// Name returns the table's identity at the latest Refresh.
func (s *Site) Name() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.own.Table
}

// HasUsed reports whether an origin is of this table, on a server that this relay has been on.
func (s *Site) HasUsed(o *position.Origin) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return o != nil && slices.ContainsFunc(s.used, o.SameServer)
}

// Adopt carries over what an accepted binding knows. The addresses of a server that the relays have left for another
// address are dropped, so that it is not taken for a successor if it comes back.
func (s *Site) Adopt(bound Binding) {
	if bound.Origin == nil || !position.SameNames(bound.Table, s.Name()) {
		return
	}
	origin := *bound.Origin
	if stayed := s.Addresses.In(origin.Addresses) || s.HasUsed(&origin) && origin.Handover.From == ""; !stayed {
		origin.Addresses = ""
	}
	bound.Origin = &origin
	s.mu.Lock()
	defer s.mu.Unlock()
	s.numbers = s.numbers.With(origin.Numbers)
	s.own = Merge(bound, s.current())
}

// Sent records an event that the relay has published. With Failed, it makes a Site an observer of the engine.
func (s *Site) Sent(e *event.Event, _ event.Receipt, commitToAck, sendToAck time.Duration) {
	if len(e.Row) > maxWitnessID {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.published.row, s.published.id, s.published.aggregate = string(e.Row), e.ID, e.AggregateID
	if s.needsSample {
		s.own.Sample, s.needsSample = s.sampleOf(e, commitToAck-sendToAck), false
	}
}

// Failed does nothing.
func (*Site) Failed(*event.Event, *event.Failure, event.State) {}

// Binding returns what a relay stores about its table. It makes no request.
func (s *Site) Binding() Binding {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.current()
}

// current is called with mu held.
func (s *Site) current() Binding {
	if e := &s.published; e.row != "" && s.own.Origin != nil {
		origin := *s.own.Origin
		// The time never goes back, so this event counts as later than an adopted one whatever the clocks say.
		origin.Last, origin.LastAt = position.WitnessOf(e.row, e.id, e.aggregate), max(time.Now().UnixMilli(), origin.LastAt+1)
		s.own.Origin, e.row = &origin, ""
	}
	if s.own.Origin != nil && s.numbers.Published > 0 && s.own.Origin.Numbers != s.numbers {
		origin := *s.own.Origin
		origin.Numbers, s.own.Origin = s.numbers, &origin
	}
	return s.own
}

// Rebound returns what a command stores when it gives the name to this table. The command may have come through a tunnel, so
// its address does not replace the relays'. The next relay to start shows which of them stay: see Adopt.
func (s *Site) Rebound(d Decision) Binding {
	own := s.Binding()
	if own.Origin == nil {
		return own
	}
	origin, was := *own.Origin, d.Bound.origin()
	origin.Addresses, origin.Handover = was.Addresses, position.Handover{From: was.Handover.From, To: s.Addresses.recorded}
	if d.Relation > Successor && d.Bound.Origin != nil {
		origin.Handover.From = was.Process()
	}
	if position.SameNames(d.Bound.Table, own.Table) { // A table that was restored or recreated has the same consumers.
		origin.Numbers = origin.Numbers.With(was.Numbers)
	}
	if own.Origin = &origin; d.Relation == Another {
		return own
	}
	return Merge(d.Bound, own)
}
