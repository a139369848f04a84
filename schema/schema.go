// Package schema owns the product's tables: plain numbered SQL per database, embedded, printed for
// people with their own migration tool, or applied. It refuses to know how the tables are written
// or relayed, and it imports no driver.
package schema

import (
	"embed"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/postrider/postrider/outbox"
)

//go:embed postgres/*.sql mysql/*.sql mariadb/*.sql sqlite/*.sql
var files embed.FS

// Part is one of the halves that a database may have without the other.
type Part string

// The parts. Where a function takes parts, none means both.
const (
	Outbox Part = "outbox" // of a database that services write their events in
	Inbox  Part = "inbox"  // of a database that consumers apply events in
)

// Parts lists every part, in the order of the SQL.
func Parts() []Part { return []Part{Outbox, Inbox} }

// ParsePart reads a part's name. An unknown name is an error that lists the known ones.
func ParsePart(name string) (Part, error) {
	if p := Part(name); slices.Contains(Parts(), p) {
		return p, nil
	}
	return "", fmt.Errorf("unknown part %q of the schema: use outbox or inbox", name)
}

// tables lists what a complete installation has, for Status. The columns' types are the SQL's matter.
var tables = []table{
	{name: "outbox_events", part: Outbox, columns: []string{
		"id", "event_id", "aggregate_type", "aggregate_id", "event_type", "topic", "message_key", "payload",
		"headers", "status", "retry_count", "next_retry_at", "last_error", "created_at", "updated_at", "sent_at",
		"kafka_topic", "kafka_partition", "kafka_offset",
	}},
	{name: "outbox_cursor", part: Outbox, columns: []string{"name", "low_id", "updated_at"}, only: outbox.Postgres},
	{name: "inbox_events", part: Inbox, columns: []string{"consumer_group", "event_id", "processed_at"}},
	{name: "inbox_horizon", part: Inbox, columns: []string{"consumer_group", "horizon", "pruned_to", "updated_at"}},
	{name: "inbox_parked", part: Inbox, columns: []string{
		"consumer_group", "event_id", "topic", "record_key", "kafka_partition", "kafka_offset", "parked_at",
	}},
	{name: "inbox_watermarks", part: Inbox, columns: []string{
		"consumer_group", "stream", "record_key", "version", "updated_at",
	}},
	{name: versionTable, columns: []string{"version", "applied_at"}},
}

const versionTable = "postrider_schema"

type table struct {
	name    string
	part    Part // "": of each
	columns []string
	only    outbox.Dialect // "": on every database
}

// step is one numbered file. Running it twice changes nothing, and its last statement notes its
// version, so that files run by another tool are known too.
type step struct {
	version int
	name    string // 0001_outbox
	part    Part   // the word after the number
	text    string
}

// chosen are the parts that a caller asked for.
type chosen []Part

func choose(parts []Part) (chosen, error) {
	for _, p := range parts {
		if _, err := ParsePart(string(p)); err != nil {
			return nil, err
		}
	}
	return parts, nil
}

func (c chosen) has(p Part) bool { return len(c) == 0 || p == "" || slices.Contains(c, p) }

// stepsOf returns the files of a dialect and the parts in ascending order.
func stepsOf(d outbox.Dialect, parts ...Part) ([]step, error) {
	if _, err := outbox.ParseDialect(string(d)); err != nil {
		return nil, err
	}
	wanted, err := choose(parts)
	if err != nil {
		return nil, err
	}
	names, err := fs.Glob(files, string(d)+"/*.sql")
	if err != nil {
		return nil, err
	}
	steps := make([]step, 0, len(names))
	for i, name := range names {
		text, err := files.ReadFile(name)
		if err != nil {
			return nil, err
		}
		name = strings.TrimSuffix(path.Base(name), ".sql")
		number, about, _ := strings.Cut(name, "_")
		version, err := strconv.Atoi(number)
		if err != nil || version != i+1 {
			return nil, fmt.Errorf("schema file %s: want number %04d", name, i+1)
		}
		about, _, _ = strings.Cut(about, "_")
		part, err := ParsePart(about)
		if err != nil {
			return nil, fmt.Errorf("schema file %s: %w", name, err)
		}
		if wanted.has(part) {
			steps = append(steps, step{version, name, part, string(text)})
		}
	}
	return steps, nil
}

// statements splits a step into what a driver takes at once. Only a semicolon at the end of a line
// ends a statement, and lines of comment alone are left out.
func (s step) statements() []string {
	var all []string
	var b strings.Builder
	for line := range strings.Lines(s.text) {
		if strings.HasPrefix(strings.TrimSpace(line), "--") || strings.TrimSpace(line) == "" {
			continue
		}
		b.WriteString(line)
		if strings.HasSuffix(strings.TrimSpace(line), ";") {
			all = append(all, strings.TrimSuffix(strings.TrimSpace(b.String()), ";"))
			b.Reset()
		}
	}
	return all
}

// Print returns the SQL of every version of the parts in order, ready for the database's own client or
// another migration tool. An unknown dialect or part gives an empty text.
func Print(d outbox.Dialect, parts ...Part) string {
	text, _ := Layout{}.Print(d, parts...)
	return text
}

// Print is like the function [Print] for this layout, but reports invalid arguments.
func (l Layout) Print(d outbox.Dialect, parts ...Part) (string, error) {
	all, err := l.catalogues(d, parts)
	if err != nil {
		return "", err
	}
	var texts []string
	for _, c := range all {
		if c.at.schema != "" {
			texts = append(texts, c.createSchema()+";\n")
		}
		for _, s := range c.steps {
			texts = append(texts, c.relocate(s.text))
		}
	}
	return strings.Join(texts, "\n"), nil
}

// Latest returns the newest version that this program knows of the parts, 0 for an unknown dialect or
// part.
func Latest(d outbox.Dialect, parts ...Part) int {
	steps, err := stepsOf(d, parts...)
	if err != nil || len(steps) == 0 {
		return 0
	}
	return steps[len(steps)-1].version
}
