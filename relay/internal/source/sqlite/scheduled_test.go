package sqlite

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

func TestDiscard_ReportsAnEventThatCameDueBeforeTheCommit(t *testing.T) {
	t.Parallel()
	path, db := newFile(t, "")
	s := open(t, path, ownTable())
	due := time.Now().Add(time.Second)
	_, err := db.ExecContext(t.Context(), "INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, next_retry_at) VALUES ('e1', 'Order', 'k', 'T', ?)",
		due.UTC().Format("2006-01-02T15:04:05.000Z"))
	require.NoError(t, err)

	a := s.SQL()
	exec := a.Exec
	a.Exec = func(ctx context.Context, query string, args ...any) (int64, error) {
		defer func() { time.Sleep(time.Until(due) + 5*time.Millisecond) }() // a slow commit
		return exec(ctx, query, args...)
	}
	done, _, err := a.Discard(t.Context(), event.Filter{EventIDs: []string{"e1"}}, "test", false)
	if done == 0 && err == nil {
		t.Skip("the event came due before the statement")
	}
	require.ErrorContains(t, err, "may have been published")
	require.EqualValues(t, 1, done)
}

func TestScheduleIndex_IsUsedAndNoLongerOffered(t *testing.T) {
	t.Parallel()
	path, db := newFile(t, "")
	require.NotEmpty(t, open(t, path, ownTable()).SQL().ScheduleIndex.String())
	_, err := db.ExecContext(t.Context(), scheduleIndexDDL)
	require.NoError(t, err)
	s := open(t, path, ownTable())
	require.Empty(t, s.SQL().ScheduleIndex.String())
	require.Contains(t, s.layout().scan.New.From, scheduleIndex)

	_, err = db.ExecContext(t.Context(), "DROP INDEX postrider_scheduled")
	require.NoError(t, err)
	write(t, db, "k-1")
	_, err = s.Fetch(t.Context(), event.Fetch{Limit: 1})
	require.NoError(t, err)
	require.Equal(t, []string{"k-1"}, ids(fetch(t, s, event.Fetch{Limit: 1})), "a running relay goes on without the index")
}
