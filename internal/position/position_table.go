package position

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/postrider/postrider/outbox"
)

// maxRows keeps a statement within SQLite's limit on the depth of an expression.
const maxRows = 200

// Database runs a statement.
type Database interface {
	ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error)
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// Table holds the rows of one group.
type Table struct {
	Dialect outbox.Dialect
	Name    string // It is quoted.
	Group   string
}

// Rise raises a row to To, if it has reached From. A row below From has been restored from a backup.
type Rise struct{ From, To int64 }

// Read returns all of the group's rows.
func (t Table) Read(ctx context.Context, db Database) (map[Row]int64, error) {
	s := statement{dialect: t.Dialect}
	query := fmt.Sprintf("SELECT stream, record_key, version FROM %s WHERE consumer_group = %s AND stream > '%s' AND stream < 'position!'",
		t.Name, s.bind(t.Group), streamPrefix)
	rows, err := db.QueryContext(ctx, query, s.args...)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	found := map[Row]int64{}
	for rows.Next() {
		var row Row
		var offset int64
		if err := rows.Scan(&row.Stream, &row.Key, &offset); err != nil {
			return nil, err
		}
		found[row] = offset
	}
	return found, rows.Err()
}

// Insert adds the rows that are missing, and leaves the others alone.
func (t Table) Insert(ctx context.Context, db Database, offsets map[Row]int64) error {
	for rows := range slices.Chunk(sorted(offsets), maxRows) {
		s := statement{dialect: t.Dialect}
		var values []string
		for _, row := range rows {
			values = append(values, fmt.Sprintf("(%s, %s, %s, %d)", s.bind(t.Group), s.bind(row.Stream), s.bind(row.Key), offsets[row]))
		}
		conflict := "ON CONFLICT DO NOTHING"
		if t.isMySQL() {
			conflict = "ON DUPLICATE KEY UPDATE version = version"
		}
		query := fmt.Sprintf("INSERT INTO %s (consumer_group, stream, record_key, version) VALUES %s %s", t.Name, strings.Join(values, ", "), conflict)
		if _, err := db.ExecContext(ctx, query, s.args...); err != nil {
			return err
		}
	}
	return nil
}

// Raise never lowers a row, and inserts none. Read tells what it has done.
func (t Table) Raise(ctx context.Context, db Database, rises map[Row]Rise) error {
	table := t.Name
	if t.isMySQL() { // A scan would wait for the rows that handlers hold as watermarks.
		table += " FORCE INDEX (PRIMARY)"
	}
	for rows := range slices.Chunk(sorted(rises), maxRows) {
		s := statement{dialect: t.Dialect}
		var cases, conditions []string
		for _, row := range rows {
			cases = append(cases, fmt.Sprintf("WHEN %s THEN %s", s.is(row), s.bind(rises[row].To)))
		}
		group := s.bind(t.Group)
		for _, row := range rows {
			conditions = append(conditions, fmt.Sprintf("(%s AND version >= %s AND version < %s)", s.is(row), s.bind(rises[row].From), s.bind(rises[row].To)))
		}
		query := fmt.Sprintf("UPDATE %s SET updated_at = %s, version = CASE %s ELSE version END WHERE consumer_group = %s AND (%s)",
			table, t.now(), strings.Join(cases, " "), group, strings.Join(conditions, " OR "))
		if _, err := db.ExecContext(ctx, query, s.args...); err != nil {
			return err
		}
	}
	return nil
}

// Set moves an existing row in either direction. Only an operator may lower one.
func (t Table) Set(ctx context.Context, db Database, row Row, offset int64) error {
	s := statement{dialect: t.Dialect}
	query := fmt.Sprintf("UPDATE %s SET updated_at = %s, version = %s WHERE consumer_group = %s AND %s", t.Name, t.now(), s.bind(offset), s.bind(t.Group), s.is(row))
	_, err := db.ExecContext(ctx, query, s.args...)
	return err
}

func (t Table) now() string {
	if t.isMySQL() {
		return "UTC_TIMESTAMP(6)"
	} else if t.Dialect == outbox.SQLite {
		return "strftime('%Y-%m-%dT%H:%M:%fZ', 'now')"
	}
	return "clock_timestamp()"
}

func (t Table) isMySQL() bool { return t.Dialect == outbox.MySQL || t.Dialect == outbox.MariaDB }

func sorted[V any](rows map[Row]V) []Row {
	return slices.SortedFunc(maps.Keys(rows), func(a, b Row) int { return cmp.Or(cmp.Compare(a.Stream, b.Stream), cmp.Compare(a.Key, b.Key)) })
}

// statement collects the arguments of one statement, in the order of their placeholders.
type statement struct {
	dialect outbox.Dialect
	args    []any
}

func (s *statement) bind(value any) string {
	if s.args = append(s.args, value); s.dialect == outbox.Postgres {
		return "$" + strconv.Itoa(len(s.args))
	}
	return "?"
}

func (s *statement) is(row Row) string {
	return fmt.Sprintf("stream = %s AND record_key = %s", s.bind(row.Stream), s.bind(row.Key))
}
