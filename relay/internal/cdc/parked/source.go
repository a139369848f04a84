package parked

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/sqlstore"
)

// Source is the outbox table itself. Unlike a store, it accepts an id of any type.
type Source struct {
	Columns relay.Columns // resolved
	t       *Table
	name    string // quoted
	types   map[string]string
}

// Source resolves the outbox table's columns.
func (t *Table) Source(ctx context.Context) (*Source, error) {
	name, err := t.dialect.QuoteTable(t.options.Table.Name)
	if err != nil {
		return nil, err
	}
	s := &Source{Columns: t.options.Table.Columns, t: t, name: name, types: map[string]string{}}
	var names []string
	err = s.within(ctx, "SELECT", func(ctx context.Context, tx *sql.Tx) error {
		rows, err := tx.QueryContext(ctx, "SELECT * FROM "+name+" WHERE 1 = 0")
		if err != nil {
			return err
		}
		defer rows.Close()
		types, err := rows.ColumnTypes()
		if err != nil {
			return err
		}
		for _, c := range types {
			names, s.types[c.Name()] = append(names, c.Name()), c.DatabaseTypeName()
		}
		return rows.Err()
	})
	if err != nil {
		return nil, err
	}
	find := func(want string) string {
		if slices.Contains(names, want) {
			return want
		}
		if i := slices.IndexFunc(names, func(n string) bool { return strings.EqualFold(n, want) }); i >= 0 {
			return names[i]
		}
		return ""
	}
	for _, f := range sqlstore.Fields(&s.Columns) { // the log reader decides which ones it needs
		*f.Column = strings.TrimSuffix(*f.Column, "?") + "?"
	}
	return s, sqlstore.Resolver{Table: name, Columns: strings.Join(names, ", "), Find: find}.Resolve(&s.Columns, new([]string))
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
		return &relay.SetupError{Kind: relay.SetupNotFound, Thing: "table " + s.name, Reason: "does not exist", Err: err,
			Fix: "check outbox.table and database.url\ncreate Postrider's own table with: postrider schema apply"}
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
func (s *Source) HasTime() bool {
	return slices.Contains([]string{"TIMESTAMP", "TIMESTAMPTZ", "DATETIME"}, s.types[s.Columns.CreatedAt])
}

// Selection is a subset of the rows. Failed and dead rows from a marking mode are in none.
type Selection struct {
	OlderThan time.Duration // 0: any age
	WithSent  bool          // include rows that are marked as sent
}

func (s *Source) where(p *params, sel Selection) string {
	quote, states := s.t.dialect.QuoteIdent, s.t.options.Table.States
	where := quote(s.Columns.ID) + " IS NOT NULL"
	if s.Columns.Status != "" {
		words := []any{states.New}
		if sel.WithSent && states.Sent != "" {
			words = append(words, states.Sent)
		}
		where += " AND " + quote(s.Columns.Status) + " IN (" + p.bind(words...) + ")"
	}
	if sel.OlderThan > 0 {
		where += fmt.Sprintf(" AND %s < CURRENT_TIMESTAMP - INTERVAL '%d' SECOND", quote(s.Columns.CreatedAt), int64(sel.OlderThan.Seconds()))
	}
	return where
}

// IDs returns up to limit ids of the selection in ascending order, after the given one unless that is nil.
func (s *Source) IDs(ctx context.Context, sel Selection, after any, limit int) (ids []any, err error) {
	p, id := params{dialect: s.t.dialect}, s.t.dialect.QuoteIdent(s.Columns.ID)
	where := s.where(&p, sel)
	if after != nil {
		where += " AND " + id + " > " + p.bind(after)
	}
	err = s.within(ctx, "SELECT", func(ctx context.Context, tx *sql.Tx) error {
		ids, err = column[any](ctx, tx, fmt.Sprintf("SELECT %[1]s FROM %[2]s WHERE %[3]s ORDER BY %[1]s LIMIT %[4]d", id, s.name, where, limit), p.args...)
		return err
	})
	return ids, err
}

// RowIDs returns the forms that an id from IDs can take in an event.
func RowIDs(id any) []relay.RowID {
	raw, ok := id.([]byte)
	if !ok {
		return []relay.RowID{relay.RowID(fmt.Sprint(id)), relay.RowID(strings.TrimRight(fmt.Sprint(id), " "))}
	}
	forms := []relay.RowID{relay.RowID(raw), relay.RowID(fmt.Sprintf(`\x%x`, raw))}
	if len(raw) == 16 {
		forms = append(forms, relay.RowID(fmt.Sprintf("%x-%x-%x-%x-%x", raw[:4], raw[4:6], raw[6:8], raw[8:10], raw[10:])))
	}
	return forms
}

// Delete removes the rows that are still in the selection.
func (s *Source) Delete(ctx context.Context, sel Selection, ids []any) (int64, error) {
	return s.change(ctx, "DELETE", "DELETE FROM "+s.name, &params{dialect: s.t.dialect}, sel, ids)
}

// MarkSent sets the status of the rows that are still in the selection.
func (s *Source) MarkSent(ctx context.Context, sel Selection, ids []any) (int64, error) {
	p, quote := &params{dialect: s.t.dialect}, s.t.dialect.QuoteIdent
	set := quote(s.Columns.Status) + " = " + p.bind(s.t.options.Table.States.Sent)
	if s.Columns.SentAt != "" {
		set += ", " + quote(s.Columns.SentAt) + " = CURRENT_TIMESTAMP"
	}
	if c := quote(s.Columns.CreatedAt); s.Columns.CreatedAt != "" && s.t.dialect != outbox.Postgres {
		set += ", " + c + " = " + c // turns ON UPDATE CURRENT_TIMESTAMP off
	}
	return s.change(ctx, "UPDATE", "UPDATE "+s.name+" SET "+set, p, sel, ids)
}

func (s *Source) change(ctx context.Context, privilege, statement string, p *params, sel Selection, ids []any) (n int64, err error) {
	statement += " WHERE " + s.t.dialect.QuoteIdent(s.Columns.ID) + " IN (" + p.bind(ids...) + ")"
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
