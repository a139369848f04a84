package logrelay

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
)

// backlogLog is a log that gets the next of its backlogs whenever the last is read, and the term that publishes them.
type backlogLog struct {
	*node
	backlogs  []int
	behind    bool // It is Batch.Behind, and an empty batch follows each backlog, as on PostgreSQL.
	took      time.Duration
	throttled int // The brokers throttle the transaction with this number, counted from 1.

	idle        bool
	sizes       []int
	throttledAt time.Time
}

func (l *backlogLog) Open(ctx context.Context, after cdc.Position) (cdc.Stream, error) {
	_, err := l.node.Open(ctx, after)
	return l, err
}

func (l *backlogLog) Next(_ context.Context, limit int, _ int64) (b cdc.Batch, _ error) {
	defer l.turn()()
	if l.next == len(l.log) {
		switch l.idle = l.behind && !l.idle; {
		case len(l.backlogs) == 0:
			l.cancel()
		case !l.idle:
			l.write(l.backlogs[0])
			l.backlogs = l.backlogs[1:]
		}
	}
	for end := min(len(l.log), l.next+limit); l.next < end; l.next++ {
		b.Changes = append(b.Changes, cdc.Change{Event: l.log[l.next], After: at(l.next + 1)})
	}
	b.After, b.CaughtUp, b.Behind, b.More = at(l.next), true, l.behind, l.next < len(l.log)
	return b, nil
}

func (l *backlogLog) Commit(ctx context.Context, records []event.Record, checkpoint []byte) ([]event.Result, error) {
	if len(records) > 0 {
		time.Sleep(l.took)
		if l.sizes = append(l.sizes, len(records)); len(l.sizes) == l.throttled {
			l.throttledAt = time.Now()
		}
	}
	return l.node.Commit(ctx, records, checkpoint)
}

func TestBacklog_StartsAtTheFirstSizeAndDoublesWhileKafkaKeepsUp(t *testing.T) {
	const quick = 100 * time.Millisecond
	for name, c := range map[string]struct {
		log   backlogLog
		first int
		want  []int
	}{
		"a long backlog":      {backlogLog{backlogs: []int{150}, took: quick}, 10, []int{10, 20, 40, 40, 40}},
		"a second backlog":    {backlogLog{backlogs: []int{70, 70}, took: quick}, 10, []int{10, 20, 40, 10, 20, 40}},
		"after being behind":  {backlogLog{backlogs: []int{70, 70}, behind: true, took: quick}, 10, []int{10, 20, 40, 10, 20, 40}},
		"after light traffic": {backlogLog{backlogs: []int{1, 9, 30}, took: quick}, 10, []int{1, 9, 10, 20}},
		"a throttle":          {backlogLog{backlogs: []int{140}, took: quick, throttled: 3}, 10, []int{10, 20, 40, 10, 20, 40}},
		"slow transactions":   {backlogLog{backlogs: []int{30}, took: 3 * time.Second}, 10, []int{10, 10, 10}},
		"an explicit batch":   {backlogLog{backlogs: []int{120}, took: quick, throttled: 1}, 40, []int{40, 40, 40}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				w, l := newWorld(1), &c.log
				l.node = &node{world: w, cancel: cancel}
				w.leader = l.node
				require.NoError(t, New(Options{
					Log: l, Parked: l, Hooks: l, Batch: 40, BatchBytes: 1 << 20, Snapshot: SnapshotNever,
					FirstBatch: c.first, ThrottledSince: func(at time.Time) bool { return l.throttledAt.After(at) },
					Logger: slog.New(slog.DiscardHandler), OnPhase: func(bool) {}, OnParked: func() {},
				}).Lead(ctx, l))
				require.Equal(t, c.want, l.sizes)
				require.Equal(t, w.written(), w.published)
			})
		})
	}
}
