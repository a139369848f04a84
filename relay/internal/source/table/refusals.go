package table

import (
	"context"
	"fmt"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// Refusals is Store.Refusals for a table that a relay does not poll, or cannot open yet. It reads only the catalog.
func Refusals(ctx context.Context, connect Connect, o event.StoreOptions) (diagnosis.List, error) {
	claim := o.Claim
	s, err := newUnmarked(ctx, connect, o)
	if err != nil {
		return nil, err
	}
	defer func() { _ = s.Close() }()
	if err := s.resolve(ctx); err != nil {
		return nil, err
	}
	s.options.Claim = claim
	return s.Refusals(ctx)
}

// Refusals returns what the catalog shows to be wrong with the mapping. It reads no row, so a backlog cannot stop a relay.
func (s *Store) Refusals(ctx context.Context) (found diagnosis.List, err error) {
	add := func(id string, severity diagnosis.Severity, reason string, remedies ...diagnosis.Text) {
		refusal := diagnosis.As(s.usage(reason, diagnosis.Join(remedies, "\n")))
		refusal.ID, refusal.Severity = id, severity
		found.Add(refusal)
	}
	if s.catalog().IsModulith() && mapping.IgnoresListeners(s.m.Table) {
		add(preflight.EveryListener, diagnosis.RefusesStart, mapping.ListenersCause, mapping.ListenersFix)
	}
	if column := s.m.NumericIDColumn(s.isNumber); column != "" && s.m.Table.EventIDPrefix == "" {
		add(preflight.NumericIDs, diagnosis.RefusesFirstStart, fmt.Sprintf("its event ids are the numbers in column %q, so a consumer of several outboxes would drop events as duplicates", column),
			diagnosis.Say("set outbox.event_id_prefix to a name that no other outbox uses, such as billing-"),
			diagnosis.Say("or, if consumers know events by these numbers, or a relay has published them already, set outbox.event_id_prefix: none once every relay runs this release"))
	}
	order := s.orderColumns()
	if len(order) == 0 || s.m.Table.AfterSend == "leave" { // The log has the commit order.
		return found, nil
	}
	if c := s.column(order[0]); c.CachedSequence != "" {
		add(preflight.UnrecordedOrder, diagnosis.RefusesStart, fmt.Sprintf("is ordered by column %q, but each session caches its own numbers from sequence %s, so events would be reordered",
			c.Name, c.CachedSequence), diagnosis.SQL("ALTER SEQUENCE "+c.CachedSequence+" CACHE 1"), diagnosis.Say("or set outbox.order_by to another column that records the order, or to none"))
	} else if cause := s.unrecordedOrder(c); cause != "" {
		advice, err := s.orderAdvice(ctx)
		if err != nil {
			return nil, err
		}
		remedies := []diagnosis.Text{diagnosis.Say(advice.Remedy())}
		if !s.sql.Traits().Embedded {
			remedies = append(remedies, diagnosis.Say("or, to publish new events in commit order, set relay.source: tail and relay.after_send: leave"))
		}
		add(preflight.UnrecordedOrder, diagnosis.RefusesFirstStart, "does not record the order of events: "+cause,
			append(remedies, diagnosis.Say("or, if that cannot happen or you accept it, set outbox.order_by: "+c.Name), diagnosis.Say("or, if order does not matter, set outbox.order_by: none"))...)
	}
	return found, nil
}

// unrecordedOrder says how the default order column can reorder a key's events, or returns "".
func (s *Store) unrecordedOrder(c db.Column) string {
	switch {
	case len(s.m.OrderBy) > 0, s.options.Claim == event.ClaimRows: // Claiming rows promises no order, and allows no order_by.
		return ""
	case s.RowIDs && (!s.integerID() || !s.beyondBasic() && !s.companionOptional()): // SQLite's rowid breaks ties, and orders a plain table.
		return ""
	case !s.integerID():
		return fmt.Sprintf("those of one key can be reordered if they have the same %q, as in one transaction, or come from different clocks", c.Name)
	case c.LeavesBlocks:
		return fmt.Sprintf("the sequence of column %q counts in blocks, as for Hibernate's pooled ids, so a key's later event can have a lower id", c.Name)
	case !c.Generated && !s.isCounter(c.Name):
		return fmt.Sprintf("the application assigns column %q, so a key's later event can have a lower id, as with Hibernate's pooled sequences", c.Name)
	}
	return ""
}

func (s *Store) isNumber(column string) bool {
	return s.kind(column) == db.KindInteger || slices.Contains([]string{"numeric", "decimal", "xid8"}, s.column(column).Type)
}
