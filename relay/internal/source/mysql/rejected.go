package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"

	driver "github.com/go-sql-driver/mysql"

	"github.com/postrider/postrider/relay/internal/event"
	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table"
)

// rejections are the server errors that a row, a trigger or a privilege causes.
var rejections = []uint16{
	1022, 1048, 1062, 1169, 1216, 1217, 1451, 1452, 1586, 1761, 1762, 3819, 4025, // constraints
	1118, 1264, 1265, 1292, 1364, 1365, 1366, 1406, 1411, 1526, 1690, 3140, 3141, // values
	1136, 1172, 1242, 1305, 1329, 1339, 1442, 1449, 1643, 1644, // triggers
	errNoTableRight, errNoColumnRight, 1370,
}

// markTx is inTx for marks. A rejection is not retried and casts no doubt on the connections.
func (s *tableDriver) markTx(ctx context.Context, outs []event.Outcome, f func(*sql.Tx) error) error {
	return s.inTx(ctx, func(tx *sql.Tx) error {
		err := f(tx)
		code := number(err)
		switch {
		case code == errLockWait:
			return s.layout().lockedRows(ctx, tx, outs, err)
		case code == errNoTable || code == errNoColumn:
			// If the outbox itself can be read, the missing object is a trigger's.
			l := s.layout()
			if readable(ctx, tx, fmt.Sprintf("SELECT %s FROM %s LIMIT 0", col(l.cols.ID), l.table)) != nil {
				return err
			}
		case !slices.Contains(rejections, code) && !signaled(err):
			return err
		}
		return &event.RejectedError{Err: err, Denied: number(err) == errNoTableRight || number(err) == errNoColumnRight}
	})
}

// signaled reports whether a trigger raised err, with whatever error number.
func signaled(err error) bool {
	var e *driver.MySQLError
	return errors.As(err, &e) && string(e.SQLState[:2]) == "45"
}

// lockedRows turns a lock wait timeout into a rejection. It names no rows if the lock is one that a trigger needs.
func (l *layout) lockedRows(ctx context.Context, tx *sql.Tx, outs []event.Outcome, timeout error) error {
	query := l.selectIDs(table.RowsOf(outs))
	free, err := backend.Values[string](ctx, tx, query+" FOR UPDATE SKIP LOCKED")
	if err != nil {
		return timeout
	}
	all, err := backend.Values[string](ctx, tx, query)
	if err != nil {
		return timeout
	}
	slices.Sort(free)
	return &event.RejectedError{Err: event.ErrLocked, Rows: slices.DeleteFunc(all, func(row string) bool {
		_, found := slices.BinarySearch(free, row)
		return found
	})}
}

// verify rejects rows whose status a trigger has restored. It always runs, since the row count does not show this and
// MySQL hides triggers from users without the TRIGGER privilege. A trigger cannot silently undo a DELETE.
func (m *marking) verify(ctx context.Context, tx *sql.Tx) error {
	l := m.layout
	sent := m.outs[0].State == event.StateSent
	if l.cols.Status == "" || sent && l.delete {
		return nil
	}
	id := col(l.cols.ID)
	var query string
	var args []any
	if sent {
		rows := table.RowsOf(m.outs)
		where := fmt.Sprintf("%s IN (%s)", id, backend.IntegerList(rows))
		first, _ := l.ids.Number(rows[0])
		if last, _ := l.ids.Number(rows[len(rows)-1]); last-first < 8*uint64(len(rows)) {
			// One range scan is cheaper than a lookup for each row.
			where = fmt.Sprintf("%[1]s BETWEEN %[2]s AND %[3]s AND %[1]s + 0 IN (%[4]s)", id, rows[0], rows[len(rows)-1], backend.IntegerList(rows))
		}
		query = fmt.Sprintf("SELECT %s FROM %s t%s WHERE %s AND %s", id, l.table, l.force(l.uniqueIndex()), where, l.was.Unsettled)
	} else {
		query = fmt.Sprintf("SELECT t.%s FROM %s WHERE d.state <> 0 AND %[3]s <> %[4]s AND %[3]s = %[5]s",
			id, l.joined(), was(l.cols.Status), l.wordOf("d.state"), l.wordOf("d.was"))
		args = []any{l.encode(m.outs)}
	}
	restored, err := backend.Values[string](ctx, tx, query, args...)
	if err != nil || len(restored) == 0 {
		return err
	}
	return &event.RejectedError{Err: event.ErrNoEffect, Rows: restored}
}
