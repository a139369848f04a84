package sqlstore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay"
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
func (a *Admin) idOrder() string {
	if a.Mapped != nil {
		return orderBy(a.Mapped.Shape().ID, false)
	}
	return a.Row
}

// NewestFirst returns the ORDER BY list that reverses the sending order.
func (a *Admin) NewestFirst() string {
	switch {
	case a.Mapped != nil:
		return orderBy(a.Mapped.Shape().Order, true)
	case a.Engine == "postgres": // Row may be a cast, which the index does not serve
		return a.Quote(a.Columns.ID) + " DESC"
	}
	return a.Row + " DESC"
}

// beyond is the condition that a row sorts after the one with these literals. It is spelled out because a row
// comparison skips NULLs, and MySQL uses no index for it.
func (a *Admin) beyond(columns []SortColumn, values []string) string {
	op, nullsLast := ">", (a.Engine == "postgres") != a.descending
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
			condition = fmt.Sprintf("(%[1]s %[2]s= %[3]s AND (%[1]s %[2]s %[3]s OR %[4]s))", c.Expr, op, v, condition)
			if c.Nullable && nullsLast {
				condition = fmt.Sprintf("(%s IS NULL OR %s)", c.Expr, condition)
			}
		}
	}
	return condition
}

// listMapped returns the first ids that meet a condition, and the sort values of the last one.
func (a *Admin) listMapped(ctx context.Context, where string, limit int) (ids, last []string, err error) {
	order, list := a.Mapped.Shape().Order, a.Row+" AS postrider_row"
	for i, c := range order {
		list += fmt.Sprintf(", %s AS postrider_%d", c.Literal, i)
	}
	rows, err := a.Query(ctx, fmt.Sprintf("SELECT %s FROM %s WHERE %s ORDER BY %s LIMIT %d", list, a.Table, where, orderBy(order, a.descending), limit))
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
func (a *Admin) position(ctx context.Context, id relay.RowID) ([]string, error) {
	values, shape := a.Mapped.IDValues(string(id)), a.Mapped.Shape()
	switch {
	case values == nil:
		return nil, a.notARow(id)
	case slices.Equal(shape.ID, shape.Order):
		return values, nil
	}
	_, values, err := a.listMapped(ctx, a.RowIn([]string{string(id)}), 1)
	if err == nil && values == nil {
		err = tableUsage(a.Name, fmt.Sprintf("has no row %q to continue after; it may have been deleted", string(id)),
			"continue after another row, or start from the beginning")
	}
	return values, err
}

// Sorted returns row ids in sending order. It may leave out rows that no longer exist.
func (a *Admin) Sorted(ctx context.Context, ids []string) ([]string, error) {
	if a.Mapped == nil {
		return slices.SortedFunc(slices.Values(ids), compareRowIDs), nil
	}
	ids, _, err := a.listMapped(ctx, a.RowIn(ids), len(ids))
	return ids, err
}
