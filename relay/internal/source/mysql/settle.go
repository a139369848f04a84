package mysql

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"

	"github.com/postrider/postrider/relay/internal/event"
	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/mysql/mysqldialect"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// Settle writes outcomes in one transaction: one set-based statement for the sent rows, and one for the
// others if there are any. A row that is no longer as it was read is left alone and returned as lost.
//
// The outcomes go as one JSON parameter that the server reads as a table and joins by primary key.
// Measured against row constructors, unions and many statements, it is as fast as the fastest on both
// servers.
func (s *tableDriver) Settle(ctx context.Context, outs []event.Outcome) ([]event.RowID, error) {
	ctx, cancel := s.bound(ctx)
	defer cancel()
	marks, err := s.marks(outs)
	if err != nil {
		return nil, fmt.Errorf("mark events: %w", err)
	}
	if len(marks) == 0 {
		return nil, nil
	}
	whole := true
	err = s.markTx(ctx, outs, func(tx *sql.Tx) error {
		for _, m := range marks {
			n, err := m.run(ctx, tx)
			if err != nil {
				return err
			}
			if whole = whole && n == int64(len(m.outs)); !whole {
				return errPartly
			}
		}
		return nil
	})
	var lost []event.RowID
	if err == errPartly { //nolint:errorlint // nothing wraps it
		lost, err = s.settlePartly(ctx, outs, marks)
	}
	if err != nil {
		return nil, fmt.Errorf("mark events: %w", err)
	}
	return lost, nil
}

// errPartly gives up a transaction in which not every row was as read.
var errPartly = fmt.Errorf("some rows changed after they were read")

// settlePartly finds out which rows still are as read, under locks, and marks those.
func (s *tableDriver) settlePartly(ctx context.Context, outs []event.Outcome, marks []marking) (lost []event.RowID, err error) {
	err = s.markTx(ctx, outs, func(tx *sql.Tx) error {
		lost = nil
		for _, m := range marks {
			if m.layout.claim == event.ClaimLanes && m.outs[0].State == event.StateSent {
				where := m.layout.was.Unsettled
				m.judged = where != m.where
				m.where, m.sql = where, m.layout.sentSQL(where)
			}
			hit, err := m.hit(ctx, tx)
			if err != nil {
				return err
			}
			var missed []event.Outcome
			m.outs = slices.DeleteFunc(slices.Clone(m.outs), func(o event.Outcome) bool {
				_, ok := hit[o.Row]
				if !ok {
					missed = append(missed, o)
				}
				return !ok
			})
			if len(m.outs) > 0 {
				if _, err := m.run(ctx, tx); err != nil {
					return err
				}
			}
			more, err := m.layout.lost(ctx, tx, missed)
			if err != nil {
				return err
			}
			lost = append(lost, more...)
		}
		return nil
	})
	return lost, err
}

// marking is one statement and the outcomes it is for.
type marking struct {
	layout *layout
	sql    string
	where  string
	outs   []event.Outcome
	judged bool // rows may have failed since they were read
}

func (m *marking) run(ctx context.Context, tx *sql.Tx) (int64, error) {
	if m.sql == "" {
		hit, err := m.hit(ctx, tx)
		return int64(len(hit)), err
	}
	text := m.layout.encode(m.outs)
	n, err := backend.Matched(tx.ExecContext(ctx, m.sql, text))
	if err == nil && n < int64(len(m.outs)) && m.outs[0].State == event.StateSent && m.layout.notes() {
		var scheduled int64
		scheduled, err = backend.Matched(tx.ExecContext(ctx, m.layout.scheduledSQL(m.where), text))
		n += scheduled
	}
	if err != nil || n < int64(len(m.outs)) {
		return n, err
	}
	if err := m.verify(ctx, tx); err != nil {
		return n, err
	}
	return n, m.clearErrors(ctx, tx)
}

// clearErrors takes the last error out of rows that were sent after a failure. It is a statement of its
// own, since with a TEXT column in the join MariaDB would buffer all marks on disk.
func (m *marking) clearErrors(ctx context.Context, tx *sql.Tx) error {
	l := m.layout
	c, ok := l.catalog.column(l.cols.LastError)
	if !ok || l.delete {
		return nil
	}
	var failed []event.RowID
	for i := range m.outs {
		if o := &m.outs[i]; o.State == event.StateSent && (m.judged || o.From == event.StateFailed || o.Claim != "") {
			failed = append(failed, o.Row)
		}
	}
	if len(failed) == 0 {
		return nil
	}
	none := "NULL"
	if !c.Nullable {
		none = "''"
	}
	if l.notes() {
		none = fmt.Sprintf("IF(%s, %s, %s)", sqlstore.HasNote(col(c.Name)), quote(sqlstore.ScheduledNote), none)
	}
	none = sqlstore.KeepRedirect(&l.cols, col(c.Name), none)
	_, err := tx.ExecContext(ctx, fmt.Sprintf("UPDATE %s SET %[3]s WHERE %[4]s IN (%[5]s) AND %[2]s IS NOT NULL",
		l.table+l.force(l.uniqueIndex()), col(c.Name), l.keepTimes(col(c.Name)+" = "+none), col(l.cols.ID), backend.IntegerList(failed)))
	return err
}

// hit locks the rows and names those that are as read. (MySQL does not lock through a JSON table.)
func (m *marking) hit(ctx context.Context, tx *sql.Tx) (map[event.RowID]struct{}, error) {
	l := m.layout
	lock := l.selectIDs(table.RowsOf(m.outs)) + " AND " + mysqldialect.BeyondIndex(col(l.cols.Payload)) + " FOR UPDATE"
	if _, err := backend.RowIDs(ctx, tx, lock); err != nil {
		return nil, err
	}
	found, err := backend.RowIDs(ctx, tx, fmt.Sprintf("SELECT t.%s FROM %s WHERE %s", col(l.cols.ID), l.joined(), m.where), l.encode(m.outs))
	hit := make(map[event.RowID]struct{}, len(found))
	for _, row := range found {
		hit[row] = struct{}{}
	}
	return hit, err
}

// The most outcomes of one statement: what the server buffers of them stays in memory.
const (
	maxSent  = 5000
	maxOther = 500
)

// marks sorts outcomes by statement, in the order of ids, so that two relays lock rows in one order.
// An unclaimed row that goes back unsent needs no mark: it is as it was.
func (s *tableDriver) marks(outs []event.Outcome) ([]marking, error) {
	l := s.layout()
	type numbered struct {
		n uint64
		i int
	}
	order := make([]numbered, len(outs))
	for i := range outs {
		n, err := l.ids.Number(outs[i].Row)
		if err != nil {
			return nil, err
		}
		order[i] = numbered{n, i}
	}
	slices.SortFunc(order, func(a, b numbered) int { return cmp.Compare(a.n, b.n) })
	sent := make([]event.Outcome, 0, len(outs))
	var other []event.Outcome
	for _, at := range order {
		switch o := &outs[at.i]; {
		case o.State == event.StateSent:
			sent = append(sent, *o)
		case o.State != event.StateNew || o.Claim != "":
			other = append(other, *o)
		}
	}
	var marks []marking
	where := l.markWhere()
	for part := range slices.Chunk(sent, maxSent) {
		marks = append(marks, marking{layout: l, sql: l.sentSQL(where), where: where, outs: part})
	}
	for part := range slices.Chunk(other, maxOther) {
		marks = append(marks, marking{layout: l, sql: l.otherSQL(), where: where, outs: part})
	}
	return marks, nil
}

func (l *layout) lost(ctx context.Context, tx *sql.Tx, missed []event.Outcome) ([]event.RowID, error) {
	return l.Lost(&l.is, missed, func(rows []event.RowID, condition string) ([]event.RowID, error) {
		return backend.RowIDs(ctx, tx, l.selectIDs(rows)+" AND "+condition)
	})
}

// selectIDs is the query for those of the rows that exist. More conditions may be appended.
func (l *layout) selectIDs(rows []event.RowID) string {
	return fmt.Sprintf("SELECT %[1]s FROM %[2]s WHERE %[1]s IN (%[3]s)", col(l.cols.ID), l.table+l.force(l.uniqueIndex()), backend.IntegerList(rows))
}
