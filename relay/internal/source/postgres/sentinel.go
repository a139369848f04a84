package postgres

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgscan"
)

// errTableChanged discards a read whose cursor may belong to earlier contents of the table.
var errTableChanged = errors.New("the table may have been emptied or restored")

// sentinel notices that the table was emptied or restored under a running relay, before a row above the stale cursor
// can overtake those below. Each read ends by checking that the last row of the previous read is still the same.
// A false alarm only costs a validation of the cursor. Only Fetch and Own use it.
type sentinel struct {
	sql     string // empty until it is placed
	deletes bool   // relays delete the rows they send
	storage string // changes with TRUNCATE, a restart and a failover
	row     rowVersion
	tripped bool // the cursor must be validated
	muted   bool // the read goes on even so
}

// rowVersion identifies a row and its last change. xmin is empty if there is no such row.
type rowVersion struct {
	id               int64
	xmin, event      string
	fresh, unsettled bool
}

// place starts watching the last row. It is called before a position is validated, so no change falls in between.
func (w *sentinel) place(ctx context.Context, s *tableDriver) error {
	l := s.layout
	if l.gapless { // every read looks below the cursor
		return nil
	}
	var system bool // views and column privileges give no access to xmin
	err := s.query(ctx, "SELECT EXISTS (SELECT FROM pg_class WHERE oid = $1 AND relkind IN ('r', 'p') AND has_table_privilege(oid, 'SELECT'))",
		[]any{l.catalog.oid}, &system)
	if err != nil {
		return fmt.Errorf("find the last event: %w", err)
	}
	id, xmin := l.col(l.cols.ID, "int8"), "'unknown'::text"
	if system {
		xmin = "t.xmin::text"
	}
	row := fmt.Sprintf("%s::int8, %s, coalesce(%s, ''), (%s) IS TRUE, (%s) IS TRUE FROM %s t", id, xmin, l.eventID(), l.is.Pending, l.is.Unsettled, l.table)
	next := sentinel{deletes: s.options.Table.AfterSend == "delete", row: rowVersion{id: math.MinInt64}}
	next.sql = fmt.Sprintf(`SELECT concat(pg_relation_filenode(%[1]d::oid), '/', extract(epoch FROM pg_postmaster_start_time())), 0::int8, '', '', false, false
		UNION ALL (SELECT '', %[2]s WHERE %[3]s = $1::int8) UNION ALL (SELECT '', %[2]s WHERE %[3]s > $1::int8 ORDER BY %[3]s DESC LIMIT 1)`,
		l.catalog.oid, row, id)
	if err := s.db.tx(ctx, next.check(0)); err != nil {
		return fmt.Errorf("find the last event: %w", err)
	}
	next.tripped = w.tripped
	*w = next
	return nil
}

// check compares the watched row and moves on to the last one, in one snapshot.
func (w *sentinel) check(cursor int64) stmt {
	was := w.row
	return stmt{sql: w.sql, args: []any{was.id}, read: func(rows pgx.Rows) error {
		now := rowVersion{id: was.id}
		last := now
		var storage string
		var v rowVersion
		_, err := pgx.ForEachRow(rows, []any{&storage, &v.id, &v.xmin, &v.event, &v.fresh, &v.unsettled}, func() error {
			if storage != "" {
				w.tripped, w.storage = w.tripped || storage != w.storage, storage
				return nil
			}
			if v.id == was.id {
				now = v
			}
			if v.id >= last.id {
				last = v
			}
			return nil
		})
		if err != nil {
			return err
		}
		marked := was.unsettled && now.xmin != "" && now.event == was.event && !now.fresh
		deleted := w.deletes && now.xmin == "" && was.id <= cursor
		w.tripped, w.row = w.tripped || now != was && !marked && !deleted, last
		return nil
	}}
}

// watchTable places the sentinel before the first position is chosen.
func (s *tableDriver) watchTable(ctx context.Context) error {
	if s.reader.sentinel.sql != "" {
		return nil
	}
	return s.reader.sentinel.place(ctx, s)
}

// fetchValidated reads, and reads again from a validated cursor if the sentinel trips.
func (s *tableDriver) fetchValidated(ctx context.Context, f event.Fetch) (event.Fetched, error) {
	got, err := s.scanner.Fetch(ctx, f, s.clock.now())
	if !errors.Is(err, errTableChanged) {
		return got, err
	}
	if err := s.keeper.revalidate(ctx, pgscan.ParseIDs(f.Busy)); err != nil {
		return event.Fetched{}, err
	}
	// An application that keeps rewriting the last row must not stop delivery.
	s.reader.sentinel.muted = true
	defer func() { s.reader.sentinel.muted = false }()
	return s.scanner.Fetch(ctx, f, s.clock.now())
}
