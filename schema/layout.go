package schema

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/postrider/postrider/outbox"
)

// Layout says where the tables are and how payloads are stored. The package-level functions use the zero value.
type Layout struct {
	// OutboxTable is written like outbox.Options.Table and defaults to outbox_events. If it names a schema (a
	// database on MySQL and MariaDB), that schema is created if necessary and also holds the outbox's bookkeeping
	// tables. The inbox always stays in the connection's current schema, where consumers look for it.
	OutboxTable string

	// Payload is the type of the outbox's payload column: outbox.Bytes, Text, JSON or, on PostgreSQL, JSONB.
	// Apply returns a *PayloadError if the table exists with another type; Status does not compare types. Empty means
	// any type for an existing table. A new one then gets JSON on PostgreSQL, and Bytes elsewhere.
	Payload outbox.ColumnType

	// Partitioned creates the outbox with partitions by id range, on PostgreSQL, MySQL and MariaDB. Event ids are then
	// unique only within a partition on PostgreSQL, and unchecked on the others. The inbox is never partitioned.
	// Apply fails with [ErrNotPartitioned] if a plain table exists. False accepts an existing table of either kind.
	Partitioned bool
}

const defaultOutbox = "outbox_events"

// location is a parsed Layout. Empty fields stand for the defaults.
type location struct{ schema, outbox string }

// Validate reports whether the database can hold the outbox under that name and with that payload type.
func (l Layout) Validate(d outbox.Dialect) error {
	_, err := l.locate(d)
	return cmp.Or(err, l.validatePayload(d))
}

func (l Layout) locate(d outbox.Dialect) (at location, err error) {
	parts, err := outbox.SplitTable(cmp.Or(l.OutboxTable, defaultOutbox))
	if err != nil {
		return at, err
	}
	invalid := func(reason string) (location, error) {
		return location{}, fmt.Errorf("table name %q %s", l.OutboxTable, reason)
	}
	for _, part := range parts {
		switch {
		case strings.ContainsFunc(part, unicode.IsControl):
			return invalid("contains a control character")
		case d == outbox.Postgres && len(part) > 63:
			return invalid("has a part longer than 63 bytes")
		case d != outbox.SQLite && utf8.RuneCountInString(part) > 64:
			return invalid("has a part longer than 64 characters")
		}
	}
	if name := parts[len(parts)-1]; name != defaultOutbox {
		at.outbox = name
	}
	for _, t := range tables {
		if t.name != defaultOutbox && strings.EqualFold(t.name, at.outbox) {
			return invalid("is reserved for another Postrider table")
		}
	}
	switch {
	case len(parts) == 1:
	case d != outbox.SQLite:
		at.schema = parts[0]
	case !strings.EqualFold(parts[0], "main"):
		return invalid("has a schema, which SQLite does not support")
	}
	return at, l.validatePartitioned(d, at)
}

// catalogues returns one catalogue for each schema that holds some of the parts. Each has its own version table.
func (l Layout) catalogues(d outbox.Dialect, parts chosen) ([]catalogue, error) {
	if _, err := choose(parts); err != nil {
		return nil, err
	}
	all := []catalogue{{dialect: d, parts: parts}}
	var err error
	if parts.has(Outbox) {
		if err := l.validatePayload(d); err != nil {
			return nil, err
		}
		all[0].payload, all[0].partitioned = l.Payload, l.Partitioned
		if all[0].at, err = l.locate(d); err != nil {
			return nil, err
		}
	}
	if all[0].at.schema != "" && parts.has(Inbox) {
		all[0].parts = chosen{Outbox}
		all = append(all, catalogue{dialect: d, parts: chosen{Inbox}})
	}
	for i := range all {
		if all[i].steps, err = stepsOf(d, all[i].parts...); err != nil {
			return nil, err
		}
		for j, s := range all[i].steps {
			all[i].steps[j].text = all[i].partition(all[i].retypePayload(s.text))
		}
	}
	return all, nil
}

// name returns the actual, unqualified name of a table of the migration files.
func (at location) name(table string) string {
	if table == defaultOutbox {
		return cmp.Or(at.outbox, table)
	}
	return table
}

// label names a table in messages.
func (at location) label(table string) string {
	if at.schema == "" {
		return at.name(table)
	}
	return at.schema + "." + at.name(table)
}

// quoted names a table in SQL.
func (c catalogue) quoted(table string) string {
	if name := c.at.name(table); name != table {
		table = c.dialect.QuoteIdent(name)
	}
	if c.at.schema == "" {
		return table
	}
	return c.dialect.QuoteIdent(c.at.schema) + "." + table
}

var (
	commentOrName = regexp.MustCompile(`--.*|\b(outbox_\w+|postrider_schema)\b`)
	needsQuoting  = regexp.MustCompile(`^[0-9]|[^a-z0-9_]`)
)

// relocate rewrites the names in SQL from the migration files. It changes nothing for the default layout.
func (c catalogue) relocate(sql string) string {
	return commentOrName.ReplaceAllStringFunc(sql, func(match string) string {
		if strings.HasPrefix(match, "--") {
			return match
		}
		if suffix, ok := strings.CutPrefix(match, defaultOutbox+"_"); ok {
			if partitionSuffix.MatchString(suffix) {
				return c.quoted(c.dialect.QuoteIdent(c.at.name(defaultOutbox) + "_" + suffix))
			}
			return indexPrefix(c.at.name(defaultOutbox)) + "_" + suffix
		}
		return c.quoted(match)
	})
}

// indexPrefix starts the names of a table's indexes and constraints, which must be unique in the schema and fit
// 63 bytes: CREATE INDEX IF NOT EXISTS would silently skip a name that another outbox has taken.
func indexPrefix(table string) string {
	const longest = 40
	plain := needsQuoting.ReplaceAllString(strings.ToLower(table), "_")
	if plain == table && len(plain) <= longest {
		return plain
	}
	sum := sha256.Sum256([]byte(table))
	return fmt.Sprintf("%.*s_%x", longest, plain, sum[:4])
}

// createSchema returns the statement that creates the outbox's schema unless it exists.
func (c catalogue) createSchema() string {
	name := c.dialect.QuoteIdent(c.at.schema)
	if c.dialect != outbox.Postgres {
		return "CREATE DATABASE IF NOT EXISTS " + name
	}
	// CREATE SCHEMA IF NOT EXISTS needs CREATE on the database even if the schema exists.
	return "DO " + dollarQuote(" BEGIN IF to_regnamespace("+dollarQuote(name)+") IS NULL THEN CREATE SCHEMA "+name+"; END IF; END ")
}

func dollarQuote(text string) string {
	tag := "$$"
	for strings.Contains(text, tag) {
		tag = "$q" + tag[1:]
	}
	return tag + text + tag
}
