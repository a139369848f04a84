package sqlstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
)

// KeepsReplayHeader reports whether Requeue has a place for ReplayHeader.
func (a *Admin) KeepsReplayHeader() bool { return !a.isPlain() || a.Columns.Headers != "" }

// binder returns a function that appends a value to args and returns its placeholder.
func (a *Admin) binder(args *[]any) func(any) string {
	return func(v any) string {
		*args = append(*args, v)
		if a.Param == nil {
			return "?"
		}
		return a.Param(len(*args))
	}
}

// Requeue makes those of the rows that are SENT due again, in one statement. They become FAILED rather than NEW,
// because every read looks for due retries, while a NEW row behind the read position waits for a sweep.
func (a *Admin) Requeue(ctx context.Context, ids []string, addHeader bool) (int64, error) {
	return a.layout().Requeue(ctx, ids, opaque(a.Sent()), addHeader)
}

// Overtaken returns those of the rows, given oldest first, whose key has a newer SENT row. Without an index
// on the key, it reads every row after the oldest of them.
func (a *Admin) Overtaken(ctx context.Context, ids []string) (overtaken []string, err error) {
	if !a.isPlain() {
		return a.overtakenByWalk(ctx, ids)
	}
	rows, err := a.Query(ctx, fmt.Sprintf("SELECT %s, %s FROM %s WHERE %s AND %[2]s IS NOT NULL ORDER BY 1", a.Row, a.Key, a.Table, a.RowIn(ids)))
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	var args []any
	keys := make([]string, len(rows))
	for i, r := range rows {
		keys[i] = a.binder(&args)(r[1].String)
	}
	sent, err := a.Query(ctx, fmt.Sprintf("SELECT %s, max(%s) FROM %s WHERE %[2]s > %[4]s AND %[1]s IN (%[5]s) AND %[6]s GROUP BY 1",
		a.Key, a.Row, a.Table, rows[0][0].String, strings.Join(keys, ", "), opaque(a.is(event.StateSent))), args...)
	newest := map[string]string{}
	for _, r := range sent {
		newest[r[0].String] = r[1].String
	}
	for _, r := range rows {
		if id, ok := newest[r[1].String]; ok && compareRowIDs(id, r[0].String) > 0 {
			overtaken = append(overtaken, r[0].String)
		}
	}
	return overtaken, err
}

// overtakenByWalk serves tables whose keys or order SQL cannot compare.
func (a *Admin) overtakenByWalk(ctx context.Context, ids []string) ([]string, error) {
	var f event.Filter
	late := map[event.RowID]bool{}
	passed := map[string][]event.RowID{} // by key, the rows that the walk has reached
	err := a.read(ctx, ids, "TRUE", false, func(e *event.EventRow) error {
		if e.Key == nil {
			return nil
		}
		if late[e.Row] = false; f.After == "" {
			f.After, f.Key, passed[*e.Key] = e.Row, *e.Key, []event.RowID{e.Row}
		} else if f.Key != *e.Key {
			f.Key = ""
		}
		return nil
	})
	if err != nil || len(late) == 0 {
		return nil, err
	}
	err = a.walk(ctx, f, "("+a.Sent()+" OR "+a.RowIn(ids)+")", false, func(e *event.EventRow) error {
		if e.Key == nil {
			return nil
		}
		if e.State == event.StateSent {
			for _, id := range passed[*e.Key] {
				late[id] = true
			}
			delete(passed, *e.Key)
		}
		if _, selected := late[e.Row]; selected {
			passed[*e.Key] = append(passed[*e.Key], e.Row)
		}
		return nil
	})
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return !late[event.RowID(id)] }), err
}

// compareRowIDs orders row ids, which may be signed or unsigned 64-bit integers.
func compareRowIDs(a, b string) int {
	magnitude := cmp.Or(cmp.Compare(len(a), len(b)), strings.Compare(a, b))
	switch x, y := strings.HasPrefix(a, "-"), strings.HasPrefix(b, "-"); {
	case x && y:
		return -magnitude
	case x:
		return -1
	case y:
		return 1
	}
	return magnitude
}
