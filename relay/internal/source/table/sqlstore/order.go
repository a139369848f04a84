package sqlstore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
)

func orderBy(columns []SortColumn, descending bool) string {
	terms := make([]string, len(columns))
	for i, c := range columns {
		if terms[i] = c.Expr; descending {
			terms[i] += " DESC"
		}
	}
	return strings.Join(terms, ", ")
}

// idOrder returns the ORDER BY list that the primary key serves.
func (a *Admin) idOrder() string { return orderBy(a.layout().Shape().ID, false) }

// NewestFirst returns the ORDER BY list that reverses the sending order.
func (a *Admin) NewestFirst() string { return orderBy(a.layout().Shape().Order, true) }

// beyond is the condition that a row sorts after the one with these literals. It is spelled out because a row
// comparison skips NULLs, and MySQL uses no index for it.
func (a *Admin) beyond(columns []SortColumn, values []string) string {
	op, nullsLast := ">", a.DB().Traits().NullsLast != a.descending
	if a.descending {
		op = "<"
	}
	condition := "FALSE"
	for i, c := range slices.Backward(columns) {
		switch v := values[i]; {
		case v == "NULL" && nullsLast:
			condition = fmt.Sprintf("(%s IS NULL AND %s)", c.Expr, condition)
		case v == "NULL":
			condition = fmt.Sprintf("(%s IS NOT NULL OR %s)", c.Expr, condition)
		default:
			if i == len(columns)-1 {
				condition = c.Expr + " " + op + " " + v
			} else {
				condition = fmt.Sprintf("(%[1]s %[2]s= %[3]s AND (%[1]s %[2]s %[3]s OR %[4]s))", c.Expr, op, v, condition)
			}
			if c.Nullable && nullsLast {
				condition = fmt.Sprintf("(%s IS NULL OR %s)", c.Expr, condition)
			}
		}
	}
	return condition
}

// page returns the first ids of a listing that follow a position, and the position of the last one.
func (a *Admin) page(ctx context.Context, l listing, after []string, limit int) (ids, last []string, err error) {
	order, list := a.layout().Shape().Order, a.Row+" AS postrider_row"
	if after != nil {
		l.where += " AND " + a.beyond(order, after)
	}
	for i, c := range order {
		list += fmt.Sprintf(", %s AS postrider_%d", c.Literal, i)
	}
	if l.order != "" {
		order = []SortColumn{{Expr: l.order}}
	}
	rows, err := a.Query(ctx, fmt.Sprintf("SELECT %s FROM %s WHERE %s ORDER BY %s LIMIT %d", list, l.from, l.where, orderBy(order, a.descending), limit), l.args...)
	if err != nil || len(rows) == 0 {
		return nil, nil, err
	}
	for _, r := range rows {
		ids = append(ids, r[0].String)
	}
	for _, value := range rows[len(rows)-1][1:] {
		last = append(last, value.String)
	}
	return ids, last, nil
}

// position returns a row's sort values.
func (a *Admin) position(ctx context.Context, id event.RowID) ([]string, error) {
	values, shape := a.layout().IDValues(string(id)), a.layout().Shape()
	switch {
	case values == nil:
		return nil, a.notARow(id)
	case slices.Equal(shape.ID, shape.Order):
		return values, nil
	}
	_, values, err := a.page(ctx, listing{from: a.Table, where: a.RowIn([]string{string(id)})}, nil, 1)
	if err == nil && values == nil {
		err = tableUsage(a.Name, fmt.Sprintf("has no row %q to continue after; it may have been deleted", string(id)),
			"continue after another row, or start from the beginning")
	}
	return values, err
}

// Sorted returns row ids in sending order. It may leave out rows that no longer exist.
func (a *Admin) Sorted(ctx context.Context, ids []string) ([]string, error) {
	if a.isPlain() {
		return slices.SortedFunc(slices.Values(ids), compareRowIDs), nil
	}
	ids, _, err := a.page(ctx, listing{from: a.Table, where: a.RowIn(ids)}, nil, len(ids))
	return ids, err
}
