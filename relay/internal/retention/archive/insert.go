package archive

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
)

// key returns the values of some columns in comparable form.
func (r record) key(names []string) string {
	var key strings.Builder
	for _, name := range names {
		if v := r.Values[name]; v != nil {
			fmt.Fprintf(&key, "%d:%s", len(*v), *v)
		}
		key.WriteByte(',')
	}
	return key.String()
}

// lookUp returns the named columns of the existing rows that equal one of rows in the columns by.
func (t *table) lookUp(ctx context.Context, by, names []string, rows []record) (map[string]record, error) {
	found := map[string]record{}
	if len(by) == 0 {
		return found, nil
	}
	columns := make([]column, len(names))
	for i, name := range names {
		columns[i], _ = find(t.columns, name)
	}
	var args []any
	where := t.matching(&args, by, rows)
	result, err := t.Query(ctx, fmt.Sprintf("SELECT %s, %s FROM %s WHERE %s", t.Row, t.selectList(columns), t.Table, where), args...)
	for _, row := range result {
		r := t.scan(columns, row[1:])
		r.Row = row[0].String
		found[r.key(by)] = r
	}
	return found, err
}

// matching returns the condition that a row equals one of rows in the named columns.
func (t *table) matching(args *[]any, names []string, rows []record) string {
	columns, values := make([]string, len(names)), make([][]string, len(rows))
	for i, r := range rows {
		for j, name := range names {
			c, _ := find(t.columns, name)
			columns[j], values[i] = t.Quote(c.Name), append(values[i], t.bind(args, c, r))
		}
	}
	return t.sql.Matching(columns, values)
}

// marker returns the column that shows a row as sent.
func (t *table) marker() string { return cmp.Or(t.Columns.Status, t.Columns.SentAt) }

// insert sets the marker in the INSERT itself, so that no relay ever sees the rows unsent.
func (t *table) insert(ctx context.Context, columns []column, rows []record) error {
	marker, _ := find(t.columns, t.marker())
	names := []string{t.Quote(marker.Name)}
	for _, c := range columns {
		names = append(names, t.Quote(c.Name))
	}
	var args []any
	tuples := make([][]string, len(rows))
	for i, r := range rows {
		params := []string{t.States.Sent}
		if t.Columns.Status == "" {
			if params[0] = t.Clock(marker.Name); r.Values[marker.Name] != nil {
				params[0] = t.bind(&args, marker, r)
			}
		}
		if r.Topic != "" && t.HasOwnTopic() {
			r.Values[t.Columns.Topic] = new(value(r.Topic))
		}
		for _, c := range columns {
			if r.State == event.StateDead && c.Name == t.Columns.NextRetryAt && c.Nullable {
				r.Values[c.Name] = nil // keeps the row out of the retry index
			}
			params = append(params, t.bind(&args, c, r))
		}
		tuples[i] = params
	}
	_, err := t.Exec(ctx, t.sql.Insert(t.Name, names, tuples), args...)
	return t.Needs(ctx, err, "INSERT")
}

// noteTopics restores the redirects that insert had no column for, unless a row already has one.
func (t *table) noteTopics(ctx context.Context, rows []record) error {
	rows = slices.DeleteFunc(rows, func(r record) bool { return r.Topic == "" })
	if len(rows) == 0 || t.HasOwnTopic() {
		return nil
	}
	id := t.IDColumns()
	restored, err := t.lookUp(ctx, id, id, rows) // SQLite may have assigned new rowids
	if err != nil {
		return err
	}
	for _, r := range rows {
		row := restored[r.key(id)].Row
		if row == "" { // pruned again meanwhile
			continue
		}
		noted, err := t.NotedTopics(ctx, []string{row})
		if err == nil && len(noted) == 0 {
			err = t.SetTopic(ctx, event.RowID(row), r.Topic)
		}
		if err != nil {
			return fmt.Errorf("store the topic of the redirected row %s: %w", row, err)
		}
	}
	return nil
}
