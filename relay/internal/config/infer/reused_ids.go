package infer

import (
	"context"
	"fmt"
	"regexp"
	"slices"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

var autoincrement = regexp.MustCompile(`(?i)\bAUTOINCREMENT\b`)

// checkIDReuse warns if emptying the table can repeat event ids.
func (in *inference) checkIDReuse(ctx context.Context, m *mapping.Mapping) {
	c := in.idCounter(m)
	if c == nil {
		return
	}
	const orPrefix = "raise the counter or change outbox.event_id_prefix before new rows are written"
	var cause, remedy string
	switch {
	case !c.serial:
		cause, remedy = "if a truncation resets the application's counter, it reuses them", "in that case, "+orPrefix
	case in.dialect == outbox.Postgres:
		cause, remedy = "TRUNCATE with RESTART IDENTITY reuses them", "to empty the table once it is drained, use TRUNCATE "+in.quoted()+"; otherwise "+orPrefix
	case in.dialect != outbox.SQLite:
		cause, remedy = "TRUNCATE reuses them", "to empty the table once it is drained, use DELETE FROM "+in.quoted()+"; otherwise "+orPrefix
	case slices.ContainsFunc(in.describe(ctx, sqliteCatalog.checks), autoincrement.MatchString):
		return
	case m.Table.AfterSend == "delete":
		cause, remedy = "SQLite reuses them whenever the relay has deleted the newest row", "recreate the table with INTEGER PRIMARY KEY AUTOINCREMENT first"
	default:
		cause = "SQLite reuses them if the table is truncated or its newest row is deleted"
		remedy = fmt.Sprintf("to clear the table once it is drained, use DELETE FROM %[1]s WHERE %[2]s < (SELECT max(%[2]s) FROM %[1]s); "+
			"otherwise change outbox.event_id_prefix before new rows are written", in.quoted(), in.ident(c))
	}
	in.warn("event ids are the numbers in %s, and %s, so that consumers drop new events as duplicates; %s", c.name, cause, remedy)
}

// idCounter returns the counter on which the uniqueness of event ids depends, or nil.
func (in *inference) idCounter(m *mapping.Mapping) (counter *column) {
	if m.GlobalIDs() {
		return nil
	}
	for _, c := range filter(in.inputsOf(m, mapping.EventID), in.inUse) {
		switch {
		case c.serial:
			counter = c
		case !slices.Contains(m.ID, c.name), isTime(c) && !isInteger(c):
			return nil
		case counter == nil && isInteger(c) && every(c.values, func(v string) bool { return len(v) < snowflakeDigits }):
			counter = c
		}
	}
	return counter
}
