package event

import (
	"context"
	"maps"
	"slices"
)

// MissingMarks returns the outcomes for Settle that make the table show these events as sent, and whether it shows some already.
// It leaves out a row that now holds another event, or that an operator has queued again.
func MissingMarks(ctx context.Context, store Store, sent []SentRow) (marks []Outcome, anyMarked bool, err error) {
	receipts, rows := make(map[SentRow]Receipt, len(sent)), make([]RowID, len(sent))
	for i, s := range sent {
		rows[i], receipts[SentRow{Row: s.Row, Event: s.Event}] = s.Row, s.Receipt
	}
	slices.Sort(rows)
	rows = slices.Compact(rows)
	unsettled, err := store.Unsettled(ctx, rows)
	if err != nil {
		return nil, false, err
	}
	for _, u := range unsettled {
		receipt, ok := receipts[SentRow{Row: u.Row, Event: HashEvent(u.Identity())}]
		if !ok { // Progress from release 66410a9 has no tags.
			receipt, ok = receipts[SentRow{Row: u.Row, Event: HashEvent(u.EventID)}]
		}
		if ok {
			marks = append(marks, Outcome{Row: u.Row, EventID: u.EventID, Tag: u.Tag, From: u.State, State: StateSent, Receipt: receipt})
		}
	}
	marks, err = withoutReplayed(ctx, store, marks)
	return marks, len(unsettled) < len(rows), err
}

// withoutReplayed drops the recovered marks whose receipt is already in a FAILED row. Such a row was marked and
// then queued by an operator; marking it again would cancel the replay.
func withoutReplayed(ctx context.Context, store Store, outs []Outcome) ([]Outcome, error) {
	failed := map[string]Receipt{}
	for i := range outs {
		if outs[i].From == StateFailed {
			failed[string(outs[i].Row)] = outs[i].Receipt
		}
	}
	if len(failed) == 0 {
		return outs, nil
	}
	replayed := map[RowID]bool{}
	err := store.ReadRows(ctx, slices.Sorted(maps.Keys(failed)), func(r *EventRow) error {
		if receipt, ok := failed[string(r.Row)]; ok && r.Receipt != nil && *r.Receipt == receipt {
			replayed[r.Row] = true
		}
		return nil
	})
	return slices.DeleteFunc(outs, func(o Outcome) bool { return replayed[o.Row] }), err
}
