package inbox

import (
	"maps"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/pgerror"
	"github.com/postrider/postrider/outbox"
)

// table knows the statements for one inbox table.
type table struct {
	dialect        outbox.Dialect
	name           string // as the options give it
	bare           string // without its schema
	group, eventID string
	processedAt    string
	day            string // a part of the key, "" mostly
	set            map[string]string
	alone          bool
}

func newTable(d outbox.Dialect, o Options) table {
	parts, _ := outbox.SplitTable(o.Table)
	return table{
		dialect: d, name: o.Table, bare: parts[len(parts)-1],
		group: o.Columns.ConsumerGroup, eventID: o.Columns.EventID, processedAt: o.Columns.ProcessedAt, day: o.Columns.EventDay,
		set: o.Set, alone: o.EventIDAlone,
	}
}

// insert notes an event. PostgreSQL must not see an error, which would abort the transaction, and
// naming the key makes it and SQLite refuse a table where a repetition would go unnoticed. MySQL
// gets a plain INSERT whose duplicate error spoils nothing: IGNORE would hide other errors too, and
// the count of ON DUPLICATE KEY UPDATE says nothing under CLIENT_FOUND_ROWS.
func (t *table) insert() string {
	_, conflict := t.target()
	return t.claim() + conflict
}

// claim is insert without a word about repetitions: they are errors.
func (t *table) claim() string {
	columns, _ := t.target()
	values := "?, ?"
	if t.dialect == outbox.Postgres {
		values = "$1, $2"
	}
	if t.day != "" {
		values += ", " + t.third()
	}
	for _, expression := range t.setExpressions() {
		values += ", " + expression
	}
	quoted, _ := t.dialect.QuoteTable(t.name)
	return "INSERT INTO " + quoted + " (" + columns + ") VALUES (" + values + ")"
}

// target returns the columns that an INSERT fills, and what it does with a repetition.
func (t *table) target() (columns, conflict string) {
	columns = t.dialect.QuoteIdent(t.group) + ", " + t.dialect.QuoteIdent(t.eventID)
	if t.day != "" {
		columns += ", " + t.dialect.QuoteIdent(t.day)
	}
	switch {
	case t.alone:
		conflict = " ON CONFLICT (" + t.dialect.QuoteIdent(t.eventID) + ") DO NOTHING"
	case t.dialect == outbox.Postgres || t.dialect == outbox.SQLite:
		conflict = " ON CONFLICT (" + columns + ") DO NOTHING"
	}
	for _, column := range slices.Sorted(maps.Keys(t.set)) {
		columns += ", " + t.dialect.QuoteIdent(column)
	}
	return columns, conflict
}

// third is the parameter of the day.
func (t *table) third() string {
	if t.dialect == outbox.Postgres {
		return "$3"
	}
	return "?"
}

// key are the columns of the unique key.
func (t *table) key() []string {
	if t.day == "" {
		return []string{t.group, t.eventID}
	}
	return []string{t.group, t.eventID, t.day}
}

// args are the values of the key.
func (t *table) args(group, id string) []any {
	if t.day == "" {
		return []any{group, id}
	}
	return []any{group, id, dayOf(id)}
}

// setExpressions are in the order of the columns that target names.
func (t *table) setExpressions() []string {
	var all []string
	for _, column := range slices.Sorted(maps.Keys(t.set)) {
		all = append(all, t.set[column])
	}
	return all
}

// selectOwn is run for its row count, which PostgreSQL reports for a SELECT too.
func (t *table) selectOwn() string {
	quoted, _ := t.dialect.QuoteTable(t.name)
	return "SELECT 1 FROM " + quoted + " WHERE " + t.dialect.QuoteIdent(t.group) + " = $1 AND " +
		t.dialect.QuoteIdent(t.eventID) + " = $2"
}

// isDuplicate knows MySQL's error 1062, where the values of the key are joined by hyphens, in either order.
func (t *table) isDuplicate(err error, group, eventID string) bool {
	if t.dialect != outbox.MySQL && t.dialect != outbox.MariaDB {
		return false
	}
	entry, ours := outbox.DuplicateEntryOf(err, t.bare)
	return ours && (entry.Begins(group+"-") || entry.Begins(eventID+"-"))
}

// lacksKey knows the refusal of ON CONFLICT (columns) on a table without that unique key.
func (t *table) lacksKey(err error) bool {
	if code := pgerror.Of(err).Code; code != "" {
		return code == "42P10"
	}
	return strings.Contains(err.Error(), "does not match any PRIMARY KEY or UNIQUE constraint")
}
