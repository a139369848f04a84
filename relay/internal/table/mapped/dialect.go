package mapped

import (
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/table/mapping"
	"github.com/postrider/postrider/relay/internal/table/sqlstore"
)

// dialect renders columns and values for one database. Its methods take unquoted column names.
type dialect struct {
	sqlstore.Catalog
	literal func(text string) string
	formats map[string]timeFormat // of integer and text columns to which times are written
}

type kind int

const (
	kindOther kind = iota // has a text form, such as an enum, a decimal or JSON
	kindText
	kindInteger
	kindFlag
	kindUUID
	kindBinary
	kindFloat
	kindInstant   // a time with a zone
	kindLocalTime // a time without one
)

func (d *dialect) column(name string) sqlstore.Column {
	if i := slices.IndexFunc(d.Columns, func(c sqlstore.Column) bool { return c.Name == name }); i >= 0 {
		return d.Columns[i]
	}
	return sqlstore.Column{}
}

func (d *dialect) kind(column string) kind {
	switch d.column(column).Type {
	case "int2", "int4", "int8", "tinyint", "smallint", "mediumint", "int", "integer", "bigint":
		return kindInteger
	case "text", "varchar", "bpchar", "char", "citext", "tinytext", "mediumtext", "longtext":
		return kindText
	case "bool", "boolean", "bit":
		return kindFlag
	case "uuid":
		return kindUUID
	case "bytea", "binary", "varbinary", "tinyblob", "blob", "mediumblob", "longblob":
		return kindBinary
	case "float4", "float8", "float", "double", "real":
		return kindFloat
	case "timestamptz":
		return kindInstant
	case "timestamp":
		if d.Engine == outbox.MySQL {
			return kindInstant
		}
		return kindLocalTime
	case "datetime", "date":
		return kindLocalTime
	}
	return kindOther
}

// pick returns the SQL for this database.
func (d *dialect) pick(postgres, mysql, sqlite string) string {
	switch d.Engine {
	case outbox.Postgres:
		return postgres
	case outbox.MySQL:
		return mysql
	}
	return sqlite
}

func (d *dialect) quote(column string) string { return d.Engine.QuoteIdent(column) }

// col refers to a column of the outbox table, and is NULL for "".
func (d *dialect) col(column string) string {
	if column == "" {
		return "NULL"
	}
	return "t." + d.quote(column)
}

func (d *dialect) asText(expr string) string {
	return "CAST(" + expr + " AS " + d.pick("text", "CHAR", "TEXT") + ")"
}

// exact makes a text expression compare byte by byte.
func (d *dialect) exact(expr string) string {
	return fmt.Sprintf(d.pick(`(%s) COLLATE "C"`, "CAST(%s AS BINARY)", "(%s) COLLATE BINARY"), expr)
}

// raw reads a binary column as bytes and any other as text.
func (d *dialect) raw(column string) string {
	c, k := d.col(column), d.kind(column)
	switch {
	case d.Engine == outbox.SQLite: // its driver returns an empty blob as NULL
		return fmt.Sprintf("iif(typeof(%[1]s) = 'blob' AND length(%[1]s) > 0, %[1]s, CAST(%[1]s AS TEXT))", c)
	case d.Engine == outbox.MySQL && k == kindFlag:
		return d.asText(c + " + 0")
	case k == kindBinary, k == kindText && d.Engine == outbox.MySQL:
		return c
	}
	return d.asText(c)
}

// text is raw, except that it formats a BINARY(16) column as a UUID.
func (d *dialect) text(column string) string {
	if d.column(column).FullType == "binary(16)" {
		return fmt.Sprintf("INSERT(INSERT(INSERT(INSERT(LOWER(HEX(%s)), 9, 0, '-'), 14, 0, '-'), 19, 0, '-'), 24, 0, '-')", d.col(column))
	}
	return d.raw(column)
}

// spelled returns a configured value as the column spells it.
func (d *dialect) spelled(column, text string) string {
	if k := d.kind(column); k == kindInteger || k == kindFlag {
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
	text, k := d.spelled(column, v.Text), d.kind(column)
	switch {
	case v.Null:
		return "NULL"
	case d.Engine != outbox.Postgres && isInteger(text) && (k == kindInteger || k == kindFlag || d.column(column).Type == ""):
		return text
	}
	return d.literal(text)
}

// oneOf is the condition that a column holds one of the values.
func (d *dialect) oneOf(column string, values []mapping.Value) string {
	if column == "" || len(values) == 0 {
		return "FALSE"
	}
	return "(" + join(values, " OR ", func(v mapping.Value) string {
		if v.Null {
			return d.col(column) + " IS NULL"
		}
		return d.col(column) + " = " + d.value(column, v)
	}) + ")"
}

// unindexed hides a condition from the planner. With stale statistics, it would prefer an index on the marker to the
// primary key, and read the whole backlog for every batch.
func unindexed(condition string) string { return "CASE WHEN " + condition + " THEN 1 ELSE 0 END = 1" }

func isInteger(text string) bool {
	digits := strings.TrimPrefix(text, "-")
	return digits != "" && strings.Trim(digits, "0123456789") == ""
}

func join[T any](items []T, separator string, render func(T) string) string {
	parts := make([]string, len(items))
	for i, item := range items {
		parts[i] = render(item)
	}
	return strings.Join(parts, separator)
}
