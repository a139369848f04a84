package store

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc/logrelay"
	"github.com/postrider/postrider/relay/internal/source/cdc/parked"
	"github.com/postrider/postrider/relay/internal/source/drivers"
	"github.com/postrider/postrider/relay/internal/source/table"
)

// readerSilence is how long scheduled events wait for a log reader that writes no bookmark. It is stuck, or of an older release.
const readerSilence = 90 * time.Second

// parkedQueue is the parked table as its relay reads it.
type parkedQueue struct {
	*table.Store
	outbox *logOnly

	read  time.Time // scheduled events may be sent up to this time
	stamp int64     // of the last bookmark that Fetch has seen
	since time.Time // when it first saw that one
}

func openParkedQueue(ctx context.Context, o event.StoreOptions) (*table.Store, error) {
	return table.OpenParked(ctx, drivers.Connect, o, parked.Mapping(o.Table.Name))
}

func (l *logOnly) Queue() Queue { return &parkedQueue{Store: l.table, outbox: l} }

// Fetch holds a scheduled event back until the log has been read up to its due time, because the log may still have earlier
// events of its key. It then looks at the outbox row, since the log does not show that a service has postponed it. An event
// with a short delay keeps its place, and so needs only the second step.
func (q *parkedQueue) Fetch(ctx context.Context, f event.Fetch) (event.Fetched, error) {
	got, due, err := q.FetchWithShortDelays(ctx, f)
	if q.outbox.cfg.Table().Own { // There an operator's retry leaves a short delay, and the outbox row's time must not undo it.
		clear(due)
	}
	anyScheduled := slices.ContainsFunc(got.Events, func(e *event.Event) bool { return !e.NotBefore.IsZero() })
	if err != nil || len(due) == 0 && !anyScheduled {
		return got, err
	}
	read := q.read // A newer bookmark may cover rows that were parked after this read.
	early := func(e *event.Event) bool { return e.NotBefore.After(read) }
	if anyScheduled {
		if err := q.readBookmark(ctx); err != nil {
			return event.Fetched{}, err
		}
	}
	var delayed []*event.Event
	for _, e := range got.Events {
		if at := cmp.Or(e.NotBefore, due[e.Row]); !at.IsZero() && !early(e) {
			delayed, due[e.Row] = append(delayed, e), at
		}
	}
	postponed, err := q.outbox.postpone(ctx, delayed, due)
	if err != nil {
		return event.Fetched{}, err
	}
	waits := map[string]bool{}
	got.Events = slices.DeleteFunc(got.Events, func(e *event.Event) bool {
		if e.Key != nil && early(e) {
			waits[*e.Key] = true
		}
		return early(e) || !postponed[e.Row].IsZero() || e.Key != nil && waits[*e.Key]
	})
	got.More = got.More && len(got.Events)+len(postponed) > 0 || q.read.After(read)
	return got, nil
}

func (q *parkedQueue) readBookmark(ctx context.Context) error {
	bookmark, err := logrelay.ReadBookmark(ctx, parked.BookmarkThrough(q.SQL(), q.outbox.cfg.Outbox.Table))
	if err != nil {
		return err
	}
	if q.read = bookmark.Read; q.readerIsSilent(bookmark.Stamp) {
		q.read = time.Unix(1<<40, 0)
		return nil
	}
	// A parked event shows that the reader has come this far, before a bookmark says so. Without that, a failed event could be
	// retried while a scheduled one that precedes it is held back.
	newest, err := q.SQL().Newest(ctx, event.Filter{Limit: 1})
	if len(newest) > 0 && newest[0].Age > 0 && newest[0].CreatedAt.After(q.read) {
		q.read = newest[0].CreatedAt
	}
	return err
}

// readerIsSilent notes a bookmark's stamp, and reports whether it has stayed the same for too long. A missing bookmark, whose
// stamp is 0, gets as much time as any other, because the reader may be about to write its first.
func (q *parkedQueue) readerIsSilent(stamp int64) bool {
	if stamp != q.stamp || q.since.IsZero() {
		q.stamp, q.since = stamp, time.Now()
	}
	return time.Since(q.since) > readerSilence
}

// postpone gives parked events the later times that their outbox rows have, and returns those. A missing row changes nothing,
// since many services delete it in the transaction that writes it.
func (l *logOnly) postpone(ctx context.Context, events []*event.Event, due map[event.RowID]time.Time) (later map[event.RowID]time.Time, err error) {
	if len(events) == 0 {
		return nil, nil
	}
	rows, err := l.outboxRows(ctx)
	if unreadable(err) || err == nil && !rows.IndexesEventIDs() {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	current, err := findTwins(ctx, rows.SQL(), events)
	if err != nil {
		return nil, err
	}
	later = map[event.RowID]time.Time{}
	for _, e := range events {
		if row := current.of(e); row != nil && row.NextRetryAt.Sub(due[e.Row]) > time.Millisecond {
			later[e.Row] = row.NextRetryAt
		}
	}
	if len(later) == 0 {
		return nil, nil
	}
	return later, l.withParked(ctx, func(table *parked.Table) error { return table.Postpone(ctx, later) })
}
