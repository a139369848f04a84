package postgres

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgscan"
)

// limitLockWait keeps one locked row from holding up a batch until the statement timeout.
var limitLockWait = stmt{sql: "SELECT set_config('lock_timeout', '1s', true)"}

// hazards are the features of a table that can defeat a mark without an error.
type hazards struct {
	triggers    bool // or rules
	rowSecurity bool
}

const hazardsQuery = `SELECT c.relhasrules OR c.relhassubclass AND c.relkind <> 'p' OR EXISTS (
	SELECT FROM pg_trigger g WHERE NOT g.tgisinternal AND g.tgtype & 24 <> 0 -- on DELETE or UPDATE
	AND g.tgrelid = ANY (c.oid || ARRAY(SELECT relid::oid FROM pg_partition_tree(c.oid)))), row_security_active(c.oid)
FROM pg_class c WHERE c.oid = $1::text::regclass`

// markTx runs marks and reads the table's hazards in one round trip: they may be added at any time.
func (s *tableDriver) markTx(ctx context.Context, h *hazards, marks ...stmt) error {
	probe := stmt{sql: hazardsQuery, args: []any{s.layout.table}, read: func(rows pgx.Rows) error {
		_, err := pgx.ForEachRow(rows, []any{&h.triggers, &h.rowSecurity}, func() error { return nil })
		return err
	}}
	return s.db.tx(ctx, slices.Concat([]stmt{limitLockWait}, marks, []stmt{probe})...)
}

// rejection returns nil for errors that concern the server or the whole table.
func (s *tableDriver) rejection(ctx context.Context, outs []event.Outcome, err error) *event.RejectedError {
	var pg *pgconn.PgError
	if !errors.As(err, &pg) || pg.SeverityUnlocalized != "ERROR" || len(pg.Code) != 5 {
		return nil
	}
	// Triggers may raise any code, so the outages are listed rather than the rejections.
	outages := []string{"08", "25", "26", "28", "3D", "40", "53", "57", "58", "XX"}
	switch {
	case pg.Routine == "exec_stmt_raise":
	case slices.Contains(outages, pg.Code[:2]), pg.Code[:2] == "42" && pg.Code != "42501" && pg.Where == "":
		return nil
	case pg.Code == "55P03": // lock_not_available
		locked, err := s.lockedRows(ctx, outs)
		if err != nil && (!errors.As(err, &pg) || pg.Code != "42501") { // FOR UPDATE needs the UPDATE privilege
			return nil
		}
		if len(locked) > 0 {
			return &event.RejectedError{Err: event.ErrLocked, Rows: rowNames(locked)}
		}
	}
	return &event.RejectedError{Err: err, Denied: pg.Code == "42501"}
}

func (s *tableDriver) lockedRows(ctx context.Context, outs []event.Outcome) ([]int64, error) {
	lock := "NO KEY UPDATE"
	if s.layout.delete {
		lock = "UPDATE"
	}
	return s.queryIDs(ctx, fmt.Sprintf("WITH free AS (%[1]s FOR %[2]s SKIP LOCKED) %[1]s EXCEPT TABLE free", s.layout.visibleQuery(), lock), s.layout.eventsOf(outs)[0])
}

func (l *layout) visibleQuery() string {
	return fmt.Sprintf("SELECT %[1]s::int8 FROM %[2]s t WHERE %[1]s = ANY ($1::int8[])", l.col(l.cols.ID, "int8"), l.table)
}

// ineffective returns the rows whose mark a trigger, rule or policy has skipped or undone. It runs after the commit, and
// so sees the work of deferred triggers. written are the sorted ids that the statements reported as changed.
func (s *tableDriver) ineffective(ctx context.Context, outs []event.Outcome, written []int64, h hazards) (ids []int64, err error) {
	l := s.layout
	var sent, others, missed []event.Outcome
	for _, o := range outs {
		switch {
		case !hasID(written, pgscan.ParseID(o.Row)):
			missed = append(missed, o)
		case !h.triggers:
		case o.State == event.StateSent:
			sent = append(sent, o)
		case o.State != event.StateNew && l.cols.Status != "":
			others = append(others, o)
		}
	}
	unsettled := fmt.Sprintf("SELECT o.id FROM unnest($1::int8[], $2::text[]) o(id, event) JOIN %s t ON %s", l.table, l.sameEvent(l.is.Unsettled))
	if len(sent) > 0 {
		if ids, err = s.queryIDs(ctx, unsettled, l.eventsOf(sent)...); err != nil {
			return nil, err
		}
	}
	if len(others) > 0 {
		shown, err := s.shown(ctx, others)
		if err != nil {
			return nil, err
		}
		ids = append(ids, idsExcept(others, shown)...)
	}
	skipped, err := s.skippedMarks(ctx, missed, h)
	ids = append(ids, skipped...)
	slices.Sort(ids)
	return ids, err
}

// skippedMarks returns the missed rows that still meet the mark's condition, or that a policy may be hiding.
func (s *tableDriver) skippedMarks(ctx context.Context, missed []event.Outcome, h hazards) (ids []int64, err error) {
	l := s.layout
	if len(missed) == 0 {
		return nil, nil
	}
	if l.cols.Status != "" {
		m, err := s.newMarks(missed)
		if err != nil {
			return nil, err
		}
		if ids, err = s.queryIDs(ctx, fmt.Sprintf("SELECT o.id FROM %s JOIN %s t ON %s", l.source(false), l.table, l.asRead(false)), m.args(false)...); err != nil {
			return nil, err
		}
	}
	// Where rows are routinely deleted under policies that were there at the start, an invisible row is a deleted one.
	if !h.rowSecurity || l.delete && l.catalog.rowSecurity && s.checkVisible(ctx, 0) == nil {
		return ids, nil
	}
	visible, err := s.queryIDs(ctx, l.visibleQuery(), l.eventsOf(missed)[0])
	return append(ids, idsExcept(missed, visible)...), err
}

func (s *tableDriver) queryIDs(ctx context.Context, query string, args ...any) (ids []int64, err error) {
	err = s.db.tx(ctx, limitLockWait, stmt{sql: query, args: args, read: readIDs(&ids)})
	return ids, err
}

func hasID(sorted []int64, id int64) bool {
	_, found := slices.BinarySearch(sorted, id)
	return found
}

func idsExcept(outs []event.Outcome, except []int64) (ids []int64) {
	slices.Sort(except)
	for i := range outs {
		if id := pgscan.ParseID(outs[i].Row); !hasID(except, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

func rowNames(ids []int64) []string {
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = string(pgscan.RowID(id))
	}
	return names
}
