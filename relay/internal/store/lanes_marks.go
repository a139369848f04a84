package store

import (
	"context"
	"fmt"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
)

// markSent marks those of the sent events that the table does not show as sent, and counts them.
func markSent(ctx context.Context, store Queue, sent []event.SentRow) (int, error) {
	marks, _, err := event.MissingMarks(ctx, store, sent)
	if err != nil {
		return 0, err
	}
	return len(marks), mark(ctx, store, marks, sent)
}

// mark writes the marks and reads them back, since a trigger or a row security policy can drop one silently.
func mark(ctx context.Context, store Queue, marks []event.Outcome, sent []event.SentRow) error {
	const perStatement = 2000
	refused := &diagnosis.Diagnosis{Kind: diagnosis.Conflict, Thing: "lanes not reset",
		Fix: diagnosis.Say("wait for the lock, or correct the constraint, trigger or policy to allow the update, then repeat the command")}
	for part := range slices.Chunk(marks, perStatement) {
		if _, err := store.Settle(ctx, part); err != nil {
			refused.Reason, refused.Err = "events that are in Kafka cannot be marked as sent: "+err.Error(), err
			return refused
		}
	}
	left, _, err := event.MissingMarks(ctx, store, sent)
	if err != nil || len(left) == 0 {
		return err
	}
	refused.Reason = fmt.Sprintf("%d events that are in Kafka cannot be marked as sent, such as row %s", len(left), left[0].Row)
	return refused
}

// markInto returns a topicSearch.found that marks the rows and counts them.
func markInto(q Queue, count *int) func(context.Context, []event.SentRow) error {
	return func(ctx context.Context, sent []event.SentRow) error {
		n, err := markSent(ctx, q, sent)
		*count += n
		return err
	}
}

// countInto is markInto for a dry run. The progress and a search may both report a row.
func countInto(q Queue, count *int) func(context.Context, []event.SentRow) error {
	rows := map[event.RowID]bool{}
	return func(ctx context.Context, sent []event.SentRow) error {
		marks, _, err := event.MissingMarks(ctx, q, sent)
		for i := range marks {
			rows[marks[i].Row] = true
		}
		*count = len(rows)
		return err
	}
}
