package table

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/text/redirect"
)

func (a adminTable) Retry(ctx context.Context, ids []string, condition, topic string) (int64, error) {
	sets, inColumn := a.retryValues(event.StateFailed), a.SQL().HasOwnTopic()
	if topic != "" && inColumn {
		sets[a.m.Columns.Topic] = a.sql.Literal(topic)
	}
	rows, err := a.repair(ctx, ids, condition, sets, a.unsent(), func(r *retry) {
		r.state, r.attempts = event.StateFailed, 0
		if topic != "" && !inColumn {
			r.lastError = redirect.Note(topic) + ": "
		}
	})
	return int64(len(rows)), err
}

func (a adminTable) Discard(ctx context.Context, ids []string, condition, reason string) (int64, error) {
	rows, err := a.repair(ctx, ids, condition, a.retryValues(event.StateDead), a.unsent(), func(r *retry) {
		r.state, r.lastError = event.StateDiscarded, strings.TrimSuffix(sqlstore.DiscardedPrefix+" "+reason+": "+r.lastError, ": ")
	})
	return int64(len(rows)), err
}

func (a adminTable) Requeue(ctx context.Context, ids []string, condition string, addHeader bool) (int64, error) {
	sets := a.retryValues(event.StateFailed)
	if sets[a.m.Columns.Status] = a.statusValue(a.states.Failed); a.m.Marker == mapping.ByNullTime {
		sets[a.m.Columns.SentAt] = a.unsentTime()
	}
	for _, written := range a.m.OnSent {
		if slices.Contains(a.m.Inputs, written.Column) {
			return 0, a.usage(fmt.Sprintf("outbox.on_sent overwrites column %q, so sent events cannot be rebuilt", written.Column), diagnosis.Say("write the events again"))
		}
		if written.Now && a.column(written.Column).Nullable { // the application may delete rows by this time
			sets[written.Column] = "NULL"
		}
	}
	rows, err := a.repair(ctx, ids, condition, sets, a.sent(), func(r *retry) {
		topic := redirect.Topic(r.lastError)
		*r = retry{row: r.row, state: event.StateFailed, replay: addHeader}
		if topic != "" {
			r.lastError = redirect.With("", topic)
		}
	})
	if err != nil {
		return 0, err
	}
	// Rows that were pruned meanwhile, or that a trigger kept as sent, do not count.
	rows, err = a.filter(ctx, rows, fmt.Sprintf("(%s OR %s IS NULL)", a.unsent(), a.storedState()), "")
	return int64(len(rows)), err
}

// repair edits the retry state of the rows among ids that meet a condition, and returns them. The same transaction
// applies sets to those that still meet guard.
func (a adminTable) repair(ctx context.Context, ids []string, condition string, sets assignments, guard string, edit func(*retry)) (rows []event.RowID, err error) {
	var retries []retry
	err = a.details(ctx, a.RowIn(ids)+" AND "+condition, nil, func(r *row, e event.EventRow) {
		next := retry{row: r, attempts: r.RetryCount, lastError: e.LastError, replay: r.replay}
		edit(&next)
		if redirect.Topic(next.lastError) != "" { // the relay looks for the note only if there is a retry count
			next.attempts = max(next.attempts, 1)
		}
		retries, rows = append(retries, next), append(rows, r.Row)
	})
	if err != nil || len(rows) == 0 {
		return nil, err
	}
	statements := []string{a.saveRetries(retries)}
	if len(sets) > 0 {
		statements = append(statements, a.update(rows, sets, guard))
	}
	if _, err := a.db.Write(ctx, statements...); err != nil {
		if admin := a.SQL(); len(sets) > 0 { // The privileges on the companion were checked when it was opened.
			err = admin.Needs(ctx, err, admin.Updating(slices.Sorted(maps.Keys(a.complete(sets)))...))
		}
		return nil, err
	}
	return rows, nil
}
