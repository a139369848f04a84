package sqlstore

import (
	"context"
	"fmt"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// keySpan is how many rows one statement searches for a key, which usually has no index.
const keySpan = 200_000

// EachOfKey visits, in batches and without payloads, the rows whose key is exactly this one, whatever the column's collation
// equates. searched is told how many more rows it has passed.
func (a *Admin) EachOfKey(ctx context.Context, key string, searched func(rows int64), visit func([]event.EventRow) error) error {
	for from := "TRUE"; from != ""; {
		span, next := from, ""
		if id := a.layout().Shape().ID[0]; a.IntegerIDs() {
			last, err := a.Query(ctx, fmt.Sprintf("SELECT %s FROM %s WHERE %s ORDER BY %s LIMIT 1 OFFSET %d", id.Literal, a.Table, from, id.Expr, keySpan-1))
			if err != nil {
				return during("find the key's rows", err)
			} else if len(last) > 0 {
				span, next = from+" AND "+id.Expr+" <= "+last[0][0].String, id.Expr+" > "+last[0][0].String
			}
		}
		l, err := a.listing(ctx, event.Filter{Key: key}, span)
		if err != nil {
			return err
		}
		err = a.candidates(ctx, l, func(ids []string) error {
			rows, err := a.Rows(ctx, ids)
			if rows = slices.DeleteFunc(rows, func(r event.EventRow) bool { return r.Key == nil || *r.Key != key }); len(rows) == 0 {
				return err
			}
			return visit(rows)
		})
		if err != nil {
			return during("find the key's rows", err)
		}
		if from = next; next != "" {
			searched(keySpan)
		}
	}
	return nil
}

// KeyOfAggregate returns a message key of the rows that have this aggregate id, or "". It is only a hint, so it ignores errors.
func (a *Admin) KeyOfAggregate(ctx context.Context, id string) string {
	if a.Columns.MessageKey == "" || a.Columns.AggregateID == "" || !a.isPlain() {
		return ""
	}
	var args []any
	rows, _ := a.Query(ctx, fmt.Sprintf("SELECT %[1]s FROM %[2]s WHERE %[3]s = %[4]s AND %[1]s IS NOT NULL LIMIT 1",
		a.Text(a.Columns.MessageKey), a.Table, a.Text(a.Columns.AggregateID), a.binder(&args)(id)), args...)
	if len(rows) == 0 {
		return ""
	}
	return rows[0][0].String
}

// Reusable returns the id of the row that must stay, because a new event would get its id, which the relays have passed. It is
// empty for most tables.
func (a *Admin) Reusable(ctx context.Context) (event.RowID, error) {
	if !a.ReusesIDs {
		return "", nil
	}
	ids, err := a.ids(ctx, a.Table+" ORDER BY "+orderBy(a.layout().Shape().ID, true)+" LIMIT 1")
	if len(ids) == 0 {
		return "", during("find the last row", err)
	}
	return event.RowID(ids[0]), nil
}

// Settled is the condition that a row is sent or discarded.
func (a *Admin) Settled() string { return opaque(a.is(event.StateSent, event.StateDiscarded)) }

// Erase deletes those of the rows that meet a condition, and returns the ids of all that are gone.
func (a *Admin) Erase(ctx context.Context, ids []string, condition string) (gone []string, err error) {
	if len(ids) == 0 {
		return nil, nil
	}
	statement, args := a.layout().Delete(ids, condition)
	if _, err := a.Exec(ctx, statement, args...); err != nil {
		return nil, a.refusedErasure(ctx, err)
	}
	left, err := a.ids(ctx, a.Table+" WHERE "+a.RowIn(ids))
	if err != nil {
		return nil, during("find the key's rows", err)
	}
	gone = slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return slices.Contains(left, id) })
	if a.Mapped != nil && len(gone) > 0 { // Afterwards, or a discarded event would be new again.
		err = a.Mapped.Forget(ctx, gone)
	}
	return gone, err
}

func (a *Admin) refusedErasure(ctx context.Context, err error) error {
	refused := &diagnosis.Diagnosis{Thing: "table " + a.Name, Err: err}
	switch a.SQLState(err) { // The server's text can quote a row.
	case "42501":
		refused.Kind, refused.Reason, refused.Fix = diagnosis.Permission, "this user may not delete rows", diagnosis.SQL(db.Grant(ctx, a.DB(), a.Query, "DELETE", a.Name))
	case "23503", "23001":
		refused.Kind, refused.Reason = diagnosis.Conflict, "another table's foreign key refers to a row of the key"
		refused.Fix = diagnosis.Say("erase or change the referencing rows first, and repeat the command")
	default:
		return during("delete the key's rows", err)
	}
	return refused
}
