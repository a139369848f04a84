package parked

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/cascade"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/table/mapping"
	"github.com/postrider/postrider/relay/internal/table/sqlstore"
)

// Source is the outbox table itself. Unlike a store, it accepts an id of any type.
type Source struct {
	*mapping.Mapping
	t     *Table
	name  string // quoted
	types map[string]string
}

// Source resolves the outbox table's columns.
func (t *Table) Source(ctx context.Context) (*Source, error) {
	name, err := t.dialect.QuoteTable(t.options.Table.Name)
	if err != nil {
		return nil, err
	}
	s := &Source{t: t, name: name, types: map[string]string{}}
	var names []string
	err = s.within(ctx, "SELECT", func(ctx context.Context, tx *sql.Tx) error {
		if _, err := tx.ExecContext(ctx, "SELECT 1 FROM "+name+" WHERE 1 = 0"); err != nil {
			return err
		}
		query, args := s.columnsQuery()
		rows, err := tx.QueryContext(ctx, query, args...)
		if err != nil {
			return err
		}
		defer rows.Close()
		for rows.Next() {
			var column, columnType string
			if err := rows.Scan(&column, &columnType); err != nil {
				return err
			}
			names, s.types[column] = append(names, column), columnType
		}
		return rows.Err()
	})
	if err != nil {
		return nil, err
	}
	// The record fields are the log reader's concern.
	table := t.options.Table
	c := table.Columns
	table.Columns = relay.Columns{ID: c.ID, Payload: c.ID, Status: optional(c.Status), CreatedAt: optional(c.CreatedAt), SentAt: optional(c.SentAt)}
	s.Mapping, err = mapping.Resolve(table, mapping.CatalogOf(name, names))
	return s, err
}

// columnsQuery asks the catalog, because SELECT * omits invisible columns and needs a privilege on all others.
func (s *Source) columnsQuery() (query string, args []any) {
	if s.t.dialect == outbox.Postgres {
		return `SELECT attname::text, upper(b.typname::text) FROM pg_attribute JOIN pg_type y ON y.oid = atttypid
			JOIN pg_type b ON b.oid = coalesce(nullif(y.typbasetype, 0), y.oid) WHERE attrelid = $1::text::regclass AND attnum > 0 ORDER BY attnum`, []any{s.name}
	}
	parts, _ := outbox.SplitTable(s.t.options.Table.Name) // it has been quoted
	return "SELECT column_name, UPPER(data_type) FROM information_schema.columns WHERE table_schema = COALESCE(NULLIF(?, ''), DATABASE()) " +
		"AND table_name = ? ORDER BY ordinal_position", []any{strings.Join(parts[:len(parts)-1], ""), parts[len(parts)-1]}
}

func optional(spec string) string {
	if spec == "" {
		return ""
	}
	return strings.TrimSuffix(spec, "?") + "?"
}

// within runs f in the time zone of the table's columns, and explains its errors.
func (s *Source) within(ctx context.Context, privilege string, f func(context.Context, *sql.Tx) error) error {
	err := s.t.within(ctx, func(ctx context.Context, tx *sql.Tx) error {
		if err := s.setZone(ctx, tx); err != nil {
			return err
		}
		return f(ctx, tx)
	})
	switch {
	case denied(err):
		return &relay.SetupError{Kind: relay.SetupPermission, Thing: "table " + s.name, Err: err,
			Reason: "this user lacks the " + privilege + " privilege", Fix: s.t.grant(ctx, privilege, s.name)}
	case undefinedTable(err):
		fix := "check outbox.table and database.url\nfor a new outbox, create Postrider's own table: postrider schema apply"
		if started, _ := s.t.Started(ctx); started {
			fix = sqlstore.FixRenamed
		}
		return &relay.SetupError{Kind: relay.SetupNotFound, Thing: "table " + s.name, Reason: "does not exist", Fix: fix, Err: err}
	case err != nil:
		return fmt.Errorf("%s on %s: %w", privilege, s.name, err)
	}
	return nil
}

func (s *Source) setZone(ctx context.Context, tx *sql.Tx) error {
	zone := s.t.options.Table.TimeZone
	if s.t.options.Table.Own {
		zone = "UTC"
	}
	if zone == "" {
		return nil
	}
	if s.t.dialect == outbox.Postgres {
		_, err := tx.ExecContext(ctx, "SELECT set_config('TimeZone', $1, true)", zone)
		return err
	}
	location, err := time.LoadLocation(zone) // the server's zone tables are often empty
	if err == nil {
		_, err = tx.ExecContext(ctx, "SET time_zone = '"+time.Now().In(location).Format("-07:00")+"'")
	}
	return err
}

// HasTime reports whether rows can be selected by age.
func (s *Source) HasTime() bool { return s.isTime(s.Columns.CreatedAt) }

func (s *Source) isTime(column string) bool {
	return slices.Contains([]string{"TIMESTAMP", "TIMESTAMPTZ", "DATETIME"}, s.types[column])
}

// Selection is a subset of the rows. Failed and dead rows from a marking mode are in none.
type Selection struct {
	OlderThan time.Duration // 0: any age
	WithSent  bool          // include rows that are marked as sent
}

func (s *Source) where(p *params, sel Selection) string {
	quote := s.t.dialect.QuoteIdent
	where := quote(s.ID[0]) + " IS NOT NULL"
	for _, c := range s.Where {
		where += " AND " + s.holds(p, c.Column, c.Values)
	}
	switch {
	case s.Marker == mapping.ByStatus && sel.WithSent:
		where += " AND " + s.holds(p, s.Columns.Status, slices.Concat(s.Pending, mapping.Single(s.Table.States.Sent)))
	case s.Marker == mapping.ByStatus:
		where += " AND " + s.holds(p, s.Columns.Status, s.Pending)
	case s.Marker == mapping.ByNullTime && !sel.WithSent:
		where += " AND " + sqlstore.UnsetTime("concat("+quote(s.Columns.SentAt)+")")
	}
	if sel.OlderThan > 0 {
		where += fmt.Sprintf(" AND %s < CURRENT_TIMESTAMP - INTERVAL '%d' SECOND", quote(s.Columns.CreatedAt), int64(sel.OlderThan.Seconds()))
	}
	return where
}

func (s *Source) holds(p *params, column string, values []mapping.Value) string {
	condition := "FALSE"
	for _, v := range values {
		if condition += " OR " + s.t.dialect.QuoteIdent(column); v.Null {
			condition += " IS NULL"
		} else {
			condition += " = " + s.bindText(p, column, v.Text)
		}
	}
	return "(" + condition + ")"
}

func (s *Source) bindText(p *params, column, text string) string {
	// MySQL would convert the text "true" to 0.
	if flag := slices.Index([]string{"false", "true"}, strings.ToLower(text)); flag >= 0 && strings.Contains(s.types[column], "INT") {
		return p.bind(flag)
	}
	return p.bind(text)
}

// Count returns how many of the first rows of the table are in the selection.
func (s *Source) Count(ctx context.Context, sel Selection, rows int) (n int, err error) {
	p := params{dialect: s.t.dialect}
	query := fmt.Sprintf("SELECT count(selected) FROM (SELECT CASE WHEN %s THEN 1 END AS selected FROM %s LIMIT %d) sample", s.where(&p, sel), s.name, rows)
	err = s.within(ctx, "SELECT", func(ctx context.Context, tx *sql.Tx) error { return tx.QueryRowContext(ctx, query, p.args...).Scan(&n) })
	return n, err
}

// CanMark reports whether MarkSent has a column to write.
func (s *Source) CanMark() bool {
	return s.Marker == mapping.ByStatus && s.Table.States.Sent != "" || s.Marker == mapping.ByNullTime && s.isTime(s.Columns.SentAt)
}

// CheckCascade must pass before Delete is called.
func (s *Source) CheckCascade(ctx context.Context) error {
	if s.Table.AllowCascade {
		return nil
	}
	return sqlstore.RefuseCascade(ctx, cascade.On(s.t.db), s.t.dialect, s.name)
}

// Delete removes the rows that are still in the selection.
func (s *Source) Delete(ctx context.Context, sel Selection, ids []any) (int64, error) {
	return s.change(ctx, "DELETE", "DELETE FROM "+s.name, &params{dialect: s.t.dialect}, sel, ids)
}

// MarkSent marks the rows that are still in the selection.
func (s *Source) MarkSent(ctx context.Context, sel Selection, ids []any) (int64, error) {
	p, quote := &params{dialect: s.t.dialect}, s.t.dialect.QuoteIdent
	var set []string
	if c := s.Columns.Status; c != "" {
		set = append(set, quote(c)+" = "+s.bindText(p, c, s.Table.States.Sent))
	}
	if s.isTime(s.Columns.SentAt) {
		set = append(set, quote(s.Columns.SentAt)+" = CURRENT_TIMESTAMP")
	}
	if c := quote(s.Columns.CreatedAt); s.Columns.CreatedAt != "" && s.t.dialect != outbox.Postgres {
		set = append(set, c+" = "+c) // turns ON UPDATE CURRENT_TIMESTAMP off
	}
	return s.change(ctx, "UPDATE", "UPDATE "+s.name+" SET "+strings.Join(set, ", "), p, sel, ids)
}

func (s *Source) change(ctx context.Context, privilege, statement string, p *params, sel Selection, ids []any) (n int64, err error) {
	statement += " WHERE " + s.hasID(p, ids)
	statement += " AND CASE WHEN " + s.where(p, sel) + " THEN 1 ELSE 0 END = 1" // keeps the planner on the id's index
	err = s.within(ctx, privilege, func(ctx context.Context, tx *sql.Tx) error {
		result, err := tx.ExecContext(ctx, statement, p.args...)
		if err == nil {
			n, err = result.RowsAffected()
		}
		return err
	})
	return n, err
}
