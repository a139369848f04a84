package relay

import (
	"context"
	"slices"
)

// withoutReplayed drops the recovered marks whose receipt is already in a FAILED row. Such a row was marked and
// then queued by an operator; marking it again would cancel the replay.
func withoutReplayed(ctx context.Context, store *resolvedStore, outs []Outcome) ([]Outcome, error) {
	failed := map[RowID]Receipt{}
	for i := range outs {
		if outs[i].From == StateFailed {
			failed[outs[i].Row] = outs[i].Receipt
		}
	}
	if store.admin == nil || len(failed) == 0 {
		return outs, nil
	}
	replayed := map[RowID]bool{}
	page := Filter{States: []State{StateFailed}, Limit: 5000} // a mapped table may have no index on event ids
	for {
		rows, err := store.admin.List(ctx, page)
		if err != nil {
			return nil, err
		}
		for i := range rows {
			r := &rows[i]
			if receipt, ok := failed[r.Row]; ok && r.Receipt != nil && *r.Receipt == receipt {
				replayed[r.Row] = true
			}
			page.After = r.Row
		}
		if len(rows) < page.Limit {
			return slices.DeleteFunc(outs, func(o Outcome) bool { return replayed[o.Row] }), nil
		}
	}
}
