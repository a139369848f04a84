package infer

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// maxStates bounds the distinct status values that are read.
const maxStates = 40

// Summary states the row counts in one line.
func (r *Result) Summary() string {
	summary := fmt.Sprintf("table %s: %d pending, %d sent", r.Table, r.Pending, r.Sent)
	if r.Other > 0 {
		summary += fmt.Sprintf(", %d other (not published)", r.Other)
	}
	return summary
}

func rowCount(n int64) string {
	if n == 1 {
		return "1 row"
	}
	return fmt.Sprintf("%d rows", n)
}

func (t *table) statusText(c *column) string {
	return "COALESCE(" + t.asText(c) + ", '" + mapping.Null + "')"
}

// isSet is an expression that is 1 for a time that is neither NULL nor zero, and 0 otherwise.
func (t *table) isSet(c *column) string {
	return "CASE WHEN substr(" + t.asText(c) + ", 1, 5) NOT IN ('', '0', '0000-', '0001-', '1000-', '1969-', '1970-', '-infi') THEN 1 ELSE 0 END"
}

// stored spells configured values as statusText returns them.
func (in *inference) stored(c *column, values []mapping.Value) (out []string) {
	flag := in.flagValues(c)
	for _, v := range values {
		switch truth, err := strconv.ParseBool(v.Text); {
		case v.Null:
			v.Text = mapping.Null
		case err != nil || flag == nil || c.kind == text:
		case truth:
			v.Text = flag[1]
		default:
			v.Text = flag[0]
		}
		out = append(out, v.Text)
	}
	return out
}

func (in *inference) initial(c *column) string {
	return in.stored(c, []mapping.Value{{Text: c.initial}})[0]
}

// census counts the rows by status. It reads the whole table, because a value that a sample missed could be pending.
func (in *inference) census(ctx context.Context, m markers, where []mapping.Condition) (all states) {
	status, timed := "''", "0"
	if m.status != nil {
		status = in.statusText(m.status)
	}
	if m.sentAt != nil {
		timed = in.isSet(m.sentAt)
	}
	query := fmt.Sprintf("SELECT %s, COUNT(*), SUM(%s) FROM %s WHERE %s GROUP BY 1 ORDER BY 1 LIMIT %d", status, timed, in.quoted(), in.selected(where), maxStates)
	for _, row := range in.query(ctx, query) {
		all = append(all, &state{value: row[0], rows: number(row[1]), timed: number(row[2])})
	}
	return all
}

// number reads the result of COUNT or SUM.
func number(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}

// count applies the finished mapping to the rows.
func (in *inference) count(ctx context.Context, cfg *config.Loaded, m *mapping.Mapping) {
	c, values := in.column(m.Columns.Status), m.Table.States
	for _, s := range in.census(ctx, markers{c, in.column(m.Columns.SentAt)}, m.Where) {
		is := func(list string) bool { return slices.Contains(in.stored(c, mapping.Values(list)), s.value) }
		switch {
		case c == nil:
			in.Pending, in.Sent = s.rows-s.timed, s.timed
		case is(values.New), is(values.Failed):
			in.Pending += s.rows
		case is(values.Sending):
			in.Pending += s.rows
			in.warn("%s = %s: counted as pending, although the previous publisher may have sent some", c.name, states{s})
		case is(values.Sent):
			in.Sent += s.rows
		case is(values.Dead):
			in.Other += s.rows
			in.warn("%s = %s: taken as dead, which blocks later events of the same key until you retry or discard them; to publish them, set outbox.states.failed instead", c.name, states{s})
		default:
			in.Other += s.rows
			in.warn("%s = %s: will not be published; if that is wrong, add the value to outbox.states.new", c.name, states{s})
		}
	}
	if len(m.Where) > 0 {
		if outside := in.countRows(ctx, anyRow) - in.Pending - in.Sent - in.Other; outside > 0 {
			in.Other += outside
			in.warn("outbox.where leaves out %s, which will not be published", rowCount(outside))
		}
	}
	if cfg.Relay.Snapshot == config.SnapshotNever {
		in.Pending, in.Other = 0, in.Other+in.Pending
	}
}
