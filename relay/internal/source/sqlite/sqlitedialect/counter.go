package sqlitedialect

import (
	"context"
	"fmt"
	"regexp"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// Autoincrement matches the definition of a table that never reuses a rowid.
var Autoincrement = regexp.MustCompile(`(?i)\bAUTOINCREMENT\b`)

// Counter is the highest rowid, unless the key has AUTOINCREMENT.
func (s sqlite) Counter(ctx context.Context, query db.Query, table, column string) (c db.Counter, err error) {
	rows, err := query(ctx, `SELECT name, sql FROM sqlite_master WHERE type = 'table' AND ? = '"' || replace(name, '"', '""') || '"'`, table)
	if err != nil || len(rows) == 0 {
		return c, err
	}
	name, stored := s.Literal(rows[0][0].String), "0"
	advice := "recreate the table with INTEGER PRIMARY KEY AUTOINCREMENT, and run: "
	if Autoincrement.MatchString(rows[0][1].String) {
		advice, stored = "", "(SELECT coalesce(max(seq), 0) FROM sqlite_sequence WHERE name = "+name+")"
	}
	c.Raise = func(above int64) diagnosis.Text {
		return diagnosis.Say(advice).SQL(fmt.Sprintf("DELETE FROM sqlite_sequence WHERE name = %s; INSERT INTO sqlite_sequence VALUES (%[1]s, %d)", name, above))
	}
	if rows, err = query(ctx, fmt.Sprintf("SELECT max(coalesce((SELECT max(%s) FROM %s), 0), %s)", s.Quote(column), table, stored)); err == nil {
		c.Known, c.Reached = true, rows[0].Int(0)
	}
	return c, err
}
