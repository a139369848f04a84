package table

import (
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// dialect renders the columns of one table. Its methods take unquoted column names.
type dialect struct {
	db.Catalog
	sql     db.Dialect
	formats map[string]*db.TimeFormat // of integer and text columns to which times are written
}

func (d *dialect) column(name string) db.Column {
	if i := slices.IndexFunc(d.Columns, func(c db.Column) bool { return c.Name == name }); i >= 0 {
		return d.Columns[i]
	}
	return db.Column{}
}

func (d *dialect) kind(column string) db.Kind { return d.sql.Kind(d.column(column)) }

// col refers to a column of the outbox table, and is NULL for "".
func (d *dialect) col(column string) string {
	if column == "" {
		return "NULL"
	}
	return "t." + d.sql.Quote(column)
}

func (d *dialect) ref(column string) db.Ref {
	return db.Ref{Column: d.column(column), Kind: d.kind(column), Expr: d.col(column)}
}

func (d *dialect) raw(column string) string    { return d.sql.Raw(d.ref(column)) }
func (d *dialect) text(column string) string   { return d.sql.Text(d.ref(column)) }
func (d *dialect) micros(column string) string { return d.sql.Micros(d.ref(column)) }

// spelled returns a configured value as the column spells it.
func (d *dialect) spelled(column, text string) string {
	if k := d.kind(column); k == db.KindInteger || k == db.KindFlag {
		switch strings.ToLower(text) {
		case "true":
			return "1"
		case "false":
			return "0"
		}
	}
	return text
}

// value is a configured value as a literal of the column's type.
func (d *dialect) value(column string, v mapping.Value) string {
	if v.Null {
		return "NULL"
	}
	return d.sql.Value(d.ref(column), d.spelled(column, v.Text))
}

// oneOf is the condition that a column holds one of the values.
func (d *dialect) oneOf(column string, values []mapping.Value) string {
	if column == "" || len(values) == 0 {
		return "FALSE"
	}
	return "(" + db.Join(values, " OR ", func(v mapping.Value) string {
		if v.Null {
			return d.col(column) + " IS NULL"
		}
		return d.col(column) + " = " + d.value(column, v)
	}) + ")"
}

// unindexed hides a condition from the planner. With stale statistics, it would prefer an index on the marker to the
// primary key, and read the whole backlog for every batch.
func unindexed(condition string) string { return "CASE WHEN " + condition + " THEN 1 ELSE 0 END = 1" }
