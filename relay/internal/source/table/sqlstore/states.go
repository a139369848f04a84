package sqlstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

// DiscardedPrefix starts the last_error of a dead row that an operator has discarded.
const DiscardedPrefix = state.DiscardedPrefix

// WindowFactor is how many rows a count may read for each row it may count, where no index serves it.
const WindowFactor = 20

// maxCounted bounds the counts for which the caller gives no bound.
const maxCounted = 10_000

// is returns the condition that a row is in one of the states.
func (a *Admin) is(states ...event.State) string {
	var conditions, words []string
	for _, s := range states {
		conditions = append(conditions, a.condition(s))
		if word := state.Word(a.States, s); word != "" {
			words = append(words, word)
		}
	}
	condition := "(" + strings.Join(conditions, " OR ") + ")"
	if len(words) < 2 || a.StatusSource == "" || slices.Contains(states, event.StateUnknown) {
		return condition
	}
	// Without bitmap scans, PostgreSQL uses an index for IN but not for OR.
	return "(" + a.Quote(a.Columns.Status) + " IN (" + strings.Join(words, ", ") + ") AND " + condition + ")"
}

func (a *Admin) condition(s event.State) string {
	switch s {
	case event.StateScheduled:
		return a.condition(event.StateNew) + " AND " + a.later()
	case StateAhead:
		return a.condition(event.StateNew) + " AND " + a.ahead()
	case StateDue:
		return a.condition(event.StateNew) + " AND NOT " + a.later()
	}
	return a.layout().State(s)
}

func (a *Admin) words() []string {
	s := a.States
	return slices.DeleteFunc([]string{s.New, s.Sending, s.Sent, s.Failed, s.Dead}, func(w string) bool { return w == "" })
}

// RowIn is the condition that a row has one of the ids.
func (a *Admin) RowIn(ids []string) string {
	if len(ids) == 0 {
		return "FALSE"
	}
	return a.layout().RowIn(ids)
}

// LookUp is RowIn for a statement that runs often.
func (a *Admin) LookUp(ids []string) (condition string, args []any) {
	if a.RowIDs == nil {
		return a.RowIn(ids), nil
	}
	condition = a.RowIDs(ids, a.binder(&args))
	return condition, args
}

// opaque hides a condition from the planner, which might otherwise prefer the status index to the primary key.
func opaque(condition string) string { return "CASE WHEN " + condition + " THEN 1 ELSE 0 END = 1" }

// source returns the FROM item that finds rows in these states most cheaply, and the order if it needs one of its own.
func (a *Admin) source(ctx context.Context, states ...event.State) (from, order string, err error) {
	has := func(s event.State) bool { return slices.Contains(states, s) }
	switch {
	case len(states) == 0 || has(event.StateSent) || has(event.StateUnknown):
	case !has(event.StateNew) && !has(StateDue):
		from, err = a.rareSource(ctx)
		order = a.RareOrder
	case len(states) == 1 || a.NewSource == a.RareSource:
		from = a.NewSource
	}
	return cmp.Or(from, a.Table), order, err
}

// newSource is the FROM item from which to count up to bound new rows.
func (a *Admin) newSource(ctx context.Context, bound int) string {
	if a.NewSource == "" {
		return a.Window(ctx, bound*WindowFactor)
	}
	return a.NewSource
}

// ListBacklog is List for unsent states. Where only a partial index covers them, it looks where Counts does, and so
// does not read the sent rows.
func (a *Admin) ListBacklog(ctx context.Context, f event.Filter) ([]event.EventRow, error) {
	if a.NewSource != "" || a.Partial == "" {
		return a.List(ctx, f)
	}
	bounded := *a
	bounded.NewSource = fmt.Sprintf("(SELECT %[1]s FROM %[2]s WHERE NOT (%[3]s) UNION ALL SELECT %[1]s FROM %[4]s WHERE %[3]s) t",
		a.Star, a.Window(ctx, f.Limit*WindowFactor), a.Partial, a.RareSource)
	bounded.RareSource = bounded.NewSource
	return bounded.List(ctx, f)
}

// rareSource adds to a partial index the rows that another program left outside it, such as a claim without a
// next_retry_at.
func (a *Admin) rareSource(ctx context.Context) (string, error) {
	if a.Partial == "" || a.rare != "" {
		return cmp.Or(a.rare, a.RareSource), nil
	}
	outside, err := a.ids(ctx, fmt.Sprintf("%s WHERE NOT (%s) AND %s LIMIT %d", a.Window(ctx, maxCounted*WindowFactor), a.Partial,
		a.is(event.StateSending, event.StateFailed, event.StateDead, event.StateDiscarded), maxCounted+1))
	if err != nil {
		return "", err
	}
	query := fmt.Sprintf("SELECT %s FROM %s WHERE %s", a.Star, a.RareSource, a.Partial)
	if len(outside) > 0 {
		query += fmt.Sprintf(" UNION ALL SELECT %s FROM %s WHERE %s AND NOT (%s)", a.Star, a.Table, a.RowIn(outside), a.Partial)
	}
	a.rare = "(" + query + ") t"
	return a.rare, nil
}

// ids returns the row ids of a query, given its text after FROM.
func (a *Admin) ids(ctx context.Context, from string, args ...any) ([]string, error) {
	rows, err := a.Query(ctx, "SELECT "+a.Row+" FROM "+from, args...)
	ids := make([]string, len(rows))
	for i, r := range rows {
		ids[i] = r[0].String
	}
	return ids, err
}
