package store

import (
	"context"
	"fmt"
	"slices"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/db/rowtag"
)

// markSent marks those of the sent events that the table does not show as sent, and counts them.
func markSent(ctx context.Context, store Queue, sent []relay.SentRow) (int, error) {
	marks, err := missingMarks(ctx, store, sent)
	if err != nil {
		return 0, err
	}
	return len(marks), mark(ctx, store, marks, sent)
}

// missingMarks returns a mark for each sent event that the table does not show as sent. A row that now holds
// another event is left alone.
func missingMarks(ctx context.Context, store Queue, sent []relay.SentRow) ([]relay.Outcome, error) {
	type event struct {
		row  relay.RowID
		hash uint64
	}
	receipts := make(map[event]relay.Receipt, len(sent))
	rows := make([]relay.RowID, len(sent))
	for i, s := range sent {
		rows[i], receipts[event{s.Row, s.Event}] = s.Row, s.Receipt
	}
	slices.Sort(rows)
	unsettled, err := store.Unsettled(ctx, slices.Compact(rows))
	if err != nil {
		return nil, err
	}
	var marks []relay.Outcome
	for _, u := range unsettled {
		receipt, ok := receipts[event{u.Row, relay.HashEvent(rowtag.Join(u.EventID, u.Tag))}]
		if !ok { // 66410a9 had no tags
			receipt, ok = receipts[event{u.Row, relay.HashEvent(u.EventID)}]
		}
		if ok {
			marks = append(marks, relay.Outcome{Row: u.Row, EventID: u.EventID, Tag: u.Tag, From: u.State, State: relay.StateSent, Receipt: receipt})
		}
	}
	return withoutReplays(ctx, store, marks)
}

// withoutReplays drops the marks whose receipt is already in their row. Such a row was marked and then queued by an operator,
// and marking it again would cancel the replay.
func withoutReplays(ctx context.Context, store Queue, marks []relay.Outcome) ([]relay.Outcome, error) {
	var failed []string
	for i := range marks {
		if marks[i].From == relay.StateFailed {
			failed = append(failed, string(marks[i].Row))
		}
	}
	receipts := map[relay.RowID]*relay.Receipt{}
	err := store.SQL().ReadRows(ctx, failed, func(row *relay.EventRow) error {
		receipts[row.Row] = row.Receipt
		return nil
	})
	return slices.DeleteFunc(marks, func(o relay.Outcome) bool { return receipts[o.Row] != nil && *receipts[o.Row] == o.Receipt }), err
}

// mark writes the marks and reads them back, since a trigger or a row security policy can drop one silently.
func mark(ctx context.Context, store Queue, marks []relay.Outcome, sent []relay.SentRow) error {
	const perStatement = 2000
	refused := &relay.SetupError{Kind: relay.SetupConflict, Thing: "lanes not reset",
		Fix: "wait for the lock, or correct the constraint, trigger or policy to allow the update, then repeat the command"}
	for part := range slices.Chunk(marks, perStatement) {
		if _, err := store.Settle(ctx, part); err != nil {
			refused.Reason, refused.Err = "events that are in Kafka cannot be marked as sent: "+err.Error(), err
			return refused
		}
	}
	left, err := missingMarks(ctx, store, sent)
	if err != nil || len(left) == 0 {
		return err
	}
	refused.Reason = fmt.Sprintf("%d events that are in Kafka cannot be marked as sent, such as row %s", len(left), left[0].Row)
	return refused
}

// markInto returns a topicSearch.found that marks the rows and counts them.
func markInto(q Queue, count *int) func(context.Context, []relay.SentRow) error {
	return func(ctx context.Context, sent []relay.SentRow) error {
		n, err := markSent(ctx, q, sent)
		*count += n
		return err
	}
}

// countInto is markInto for a dry run. The progress and a search may both report a row.
func countInto(q Queue, count *int) func(context.Context, []relay.SentRow) error {
	rows := map[relay.RowID]bool{}
	return func(ctx context.Context, sent []relay.SentRow) error {
		marks, err := missingMarks(ctx, q, sent)
		for i := range marks {
			rows[marks[i].Row] = true
		}
		*count = len(rows)
		return err
	}
}
