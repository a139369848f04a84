package store

import (
	"context"
	"slices"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// Fate is what an erasure does with a row.
type Fate int

// The fates.
const (
	Erased    Fate = iota
	Unsettled      // It is neither sent nor discarded.
	LastRow        // A new event would get its id.
	Kept           // The DELETE had no effect on it, or an operator has queued it again meanwhile.
)

// Erasure deletes a key's sent and discarded rows. Unless it is a dry run, the caller holds the retention lock of Outbox.Queue.
type Erasure struct {
	Key      string
	Selects  func(*event.EventRow) bool
	DryRun   bool
	Find     Finder
	Searched func(rows int64)
	// Visit is called for each selected row. isCopy is set for one of the parked table.
	Visit func(row *event.EventRow, isCopy bool, fate Fate)
}

// Run covers the outbox table with its companion, and the parked table.
func (e Erasure) Run(ctx context.Context, o Outbox) error {
	if l, ok := o.(*logOnly); ok {
		return e.logOnly(ctx, l)
	}
	if err := e.marked(ctx, o.Queue().SQL(), false); err != nil {
		return err
	}
	if m, ok := o.(*marked); ok {
		return e.formerlyParked(ctx, m.cfg)
	}
	return nil
}

func settled(row *event.EventRow) bool { return row.State == event.StateSent || row.Discarded }

func (e Erasure) marked(ctx context.Context, table *sqlstore.Admin, isCopy bool) error {
	return e.table(ctx, table, table.Settled(), isCopy, func(rows []event.EventRow) ([]string, error) {
		return RowIDs(slices.DeleteFunc(slices.Clone(rows), func(row event.EventRow) bool { return !settled(&row) })), nil
	})
}

// formerlyParked covers the copies that stay in the parked table when an outbox leaves log-only mode.
func (e Erasure) formerlyParked(ctx context.Context, cfg *Target) error {
	if Dialect(&cfg.Config).Traits().Embedded {
		return nil
	}
	table, err := OpenParked(ctx, cfg)
	if err != nil {
		return err
	}
	defer func() { _ = table.Close() }()
	if missing, err := table.Missing(ctx); len(missing) > 0 || err != nil {
		return err
	}
	role := Repair
	if e.DryRun {
		role = Read
	}
	q, err := openParkedQueue(ctx, Options(cfg, role))
	if err != nil {
		return err
	}
	defer func() { _ = q.Close() }()
	return e.marked(ctx, q.SQL(), true)
}

// logOnly begins with the outbox table. Without its parked row, a dead or discarded event would count as published.
func (e Erasure) logOnly(ctx context.Context, l *logOnly) error {
	rows, err := l.outboxRows(ctx)
	if err != nil {
		return err
	}
	s, err := openSource(ctx, l.cfg, nil)
	if err != nil {
		return err
	}
	defer s.Close()
	published := s.published(rows, l.SQL(), e.Find, func(ctx context.Context) (map[string]bool, error) { return s.notPassed(ctx, false, catchUpTimeout) })
	guard := l.dropGuard(nil)
	err = e.table(ctx, rows.SQL(), "TRUE", false, func(found []event.EventRow) ([]string, error) {
		events, err := rows.Identify(ctx, RowIDs(found))
		if err != nil {
			return nil, err
		}
		ids, err := published.among(ctx, events)
		if err != nil {
			return nil, err
		}
		parked, err := parkedTwins(ctx, l.SQL(), eventsOf(found))
		if err != nil {
			return nil, err
		}
		for i := range found {
			if twin := parked.of(&found[i].Event); twin != nil && twin.Discarded || twin == nil && found[i].Discarded {
				ids = append(ids, string(found[i].Row))
			}
		}
		return ids, guard.Check(ctx)
	})
	if err != nil {
		return err
	}
	return e.table(ctx, l.SQL(), l.SQL().Settled(), true, func(copies []event.EventRow) (ids []string, err error) {
		remaining, err := findTwins(ctx, rows.SQL(), eventsOf(copies))
		for i := range copies {
			if settled(&copies[i]) && (e.DryRun || remaining.of(&copies[i].Event) == nil) {
				ids = append(ids, string(copies[i].Row))
			}
		}
		return ids, err
	})
}

// table deletes the selected rows that erasable returns, if they still meet the condition.
func (e Erasure) table(ctx context.Context, table *sqlstore.Admin, condition string, isCopy bool, erasable func([]event.EventRow) ([]string, error)) error {
	last, err := table.Reusable(ctx)
	if err != nil {
		return err
	}
	return table.EachOfKey(ctx, e.Key, e.Searched, func(rows []event.EventRow) error {
		if rows = slices.DeleteFunc(rows, func(row event.EventRow) bool { return !e.Selects(&row) }); len(rows) == 0 {
			return nil
		}
		ids, err := erasable(rows)
		if err == nil {
			err = table.CheckCascade(ctx)
		}
		if err != nil {
			return err
		}
		gone := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return id == string(last) })
		if !e.DryRun {
			if gone, err = table.Erase(ctx, gone, condition); err != nil {
				return err
			}
		}
		for i := range rows {
			fate := Kept
			switch id := rows[i].Row; {
			case slices.Contains(gone, string(id)):
				fate = Erased
			case !slices.Contains(ids, string(id)):
				fate = Unsettled
			case id == last:
				fate = LastRow
			}
			e.Visit(&rows[i], isCopy, fate)
		}
		return nil
	})
}
