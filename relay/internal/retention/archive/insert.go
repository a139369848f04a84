package archive

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/postrider/postrider/relay"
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
	each := func(separator string, render func(column) string) string {
		items := make([]string, len(names))
		for i, name := range names {
			c, _ := find(t.columns, name)
			items[i] = render(c)
		}
		return "(" + strings.Join(items, separator) + ")"
	}
	terms := make([]string, len(rows))
	if t.Engine == "mysql" && len(names) > 1 { // MariaDB does not convert character sets in a list of tuples
		for i, r := range rows {
			terms[i] = each(" AND ", func(c column) string { return t.Quote(c.Name) + " = " + t.bind(args, c, r) })
		}
		return strings.Join(terms, " OR ")
	}
	for i, r := range rows {
		terms[i] = each(", ", func(c column) string { return t.bind(args, c, r) })
	}
	return each(", ", func(c column) string { return t.Quote(c.Name) }) + " IN (" + strings.Join(terms, ", ") + ")"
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
	tuples := make([]string, len(rows))
	for i, r := range rows {
		params := []string{t.States.Sent}
		if t.Columns.Status == "" {
			if params[0] = t.Clock(marker.Name); r.Values[marker.Name] != nil {
				params[0] = t.bind(&args, marker, r)
			}
		}
		for _, c := range columns {
			if r.State == relay.StateDead && c.Name == t.Columns.NextRetryAt && c.nullable {
				r.Values[c.Name] = nil // keeps the row out of the retry index
			}
			params = append(params, t.bind(&args, c, r))
		}
		tuples[i] = "(" + strings.Join(params, ", ") + ")"
	}
	verb, values := "INSERT", "VALUES"
	switch t.Engine {
	case "postgres":
		values = "OVERRIDING SYSTEM VALUE VALUES"
	case "mysql": // TIMESTAMP values are in UTC. MariaDB executes the first comment and MySQL the second.
		verb = "/*M! SET STATEMENT time_zone = '+00:00' FOR */ INSERT /*+ SET_VAR(time_zone = '+00:00') */"
	case "sqlite": // overrides a table's ON CONFLICT REPLACE
		verb = "INSERT OR ABORT"
	}
	_, err := t.Exec(ctx, fmt.Sprintf("%s INTO %s (%s) %s %s", verb, t.Name, strings.Join(names, ", "), values, strings.Join(tuples, ", ")), args...)
	return err
}

// advanceSequence keeps PostgreSQL from giving writers an id that is about to be restored. The other databases
// do that themselves.
func (t *table) advanceSequence(ctx context.Context, id int64) error {
	if t.Engine != "postgres" || !t.IntegerIDs() {
		return nil
	}
	rows, err := t.Query(ctx, fmt.Sprintf(`SELECT coalesce(pg_get_serial_sequence($1::text, $2::text)::regclass::oid, (
			SELECT min(s.seqrelid) FROM pg_attribute a JOIN pg_attrdef f ON (f.adrelid, f.adnum) = (a.attrelid, a.attnum)
			JOIN pg_depend d ON d.classid = 'pg_attrdef'::regclass AND d.objid = f.oid JOIN pg_sequence s ON s.seqrelid = d.refobjid
			WHERE a.attrelid = $1::text::regclass AND a.attname = $2::text))::text
		WHERE coalesce((SELECT max(%s) FROM %s), 0) < %d`, t.Quote(t.Columns.ID), t.Name, id), t.Name, t.Columns.ID)
	if err != nil || len(rows) == 0 || !rows[0][0].Valid {
		return err
	}
	// Without the lock, writers could pass id between the check and setval, which would then move the sequence back.
	block := fmt.Sprintf(`BEGIN
		IF coalesce(pg_sequence_last_value(%[1]s), 0) < %[2]d THEN
			SET LOCAL lock_timeout = '1s';
			LOCK TABLE %[3]s IN SHARE ROW EXCLUSIVE MODE;
			PERFORM setval(%[1]s, greatest(nextval(%[1]s), %[2]d));
		END IF; END`, rows[0][0].String+"::oid::regclass", id, t.Name)
	_, err = t.Exec(ctx, "DO '"+strings.ReplaceAll(block, "'", "''")+"'")
	return err
}
