package parked

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/table/mapping"
)

// rowKey holds the values of a row's id columns.
type rowKey []any

func (s *Source) idColumns() string {
	names := slices.Clone(s.ID)
	for i := range names {
		names[i] = s.t.dialect.QuoteIdent(names[i])
	}
	return strings.Join(names, ", ")
}

// IDs returns up to limit ids of the selection in ascending order, after the given one unless that is nil.
func (s *Source) IDs(ctx context.Context, sel Selection, after any, limit int) (ids []any, err error) {
	if slices.ContainsFunc(s.ID, s.isTime) { // RowIDs could not tell which rows are still unpublished
		return nil, &relay.SetupError{Kind: relay.SetupUsage, Thing: "outbox.columns.id",
			Reason: "includes a time column, so rows cannot be matched with the log", Fix: "list only the other columns"}
	}
	p := params{dialect: s.t.dialect}
	where := s.where(&p, sel)
	if after != nil {
		where += " AND (" + s.idColumns() + ") > (" + p.bind(after.(rowKey)...) + ")"
	}
	err = s.within(ctx, "SELECT", func(ctx context.Context, tx *sql.Tx) error {
		rows, err := tx.QueryContext(ctx, fmt.Sprintf("SELECT %[1]s FROM %[2]s WHERE %[3]s ORDER BY %[1]s LIMIT %[4]d", s.idColumns(), s.name, where, limit), p.args...)
		if err != nil {
			return err
		}
		defer rows.Close()
		for dest := make([]any, len(s.ID)); rows.Next(); {
			key := make(rowKey, len(dest))
			for i := range key {
				dest[i] = &key[i]
			}
			if err := rows.Scan(dest...); err != nil {
				return err
			}
			ids = append(ids, key)
		}
		return rows.Err()
	})
	return ids, err
}

// hasID uses several short lists, because PostgreSQL parses a list of row values recursively.
func (s *Source) hasID(p *params, ids []any) string {
	var lists []string
	for chunk := range slices.Chunk(ids, 1000) {
		keys := make([]string, len(chunk))
		for i, id := range chunk {
			keys[i] = "(" + p.bind(id.(rowKey)...) + ")"
		}
		lists = append(lists, "("+s.idColumns()+") IN ("+strings.Join(keys, ", ")+")")
	}
	return "(" + strings.Join(lists, " OR ") + ")"
}

// RowIDs returns the forms that an id from IDs can take in an event.
func RowIDs(id any) (rows []relay.RowID) {
	key := id.(rowKey)
	last := len(key) - 1
	for _, form := range textForms(key[last]) {
		if last == 0 {
			rows = append(rows, relay.RowID(form))
			continue
		}
		for _, head := range RowIDs(key[:last]) {
			rows = append(rows, mapping.AppendRowID(head, form))
		}
	}
	return rows
}

func textForms(value any) []string {
	raw, ok := value.([]byte)
	if !ok {
		return []string{fmt.Sprint(value), strings.TrimRight(fmt.Sprint(value), " ")}
	}
	forms := []string{string(raw), fmt.Sprintf(`\x%x`, raw)}
	if len(raw) == 16 {
		forms = append(forms, fmt.Sprintf("%x-%x-%x-%x-%x", raw[:4], raw[4:6], raw[6:8], raw[8:10], raw[10:]))
	}
	return forms
}
