package librarytest

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/outbox"
)

func TestDayInbox_AppliesAnEventScheduledBeyondItsRetentionOnce(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *base) {
		box, due := ofDays(t, b), time.Now().Add(14*day)
		b.inTx(t, func(ctx context.Context, tx *sql.Tx) {
			require.NoError(t, outbox.New(b.dialect, outbox.Options{}).Write(ctx, tx,
				outbox.Event{AggregateType: "Order", AggregateID: "1", Type: "Reminder", Payload: []byte("{}"), NotBefore: due}))
		})
		// This is where nine days of retention leave the horizon when the event is due.
		b.exec(t, "UPDATE inbox_horizon SET horizon = '"+due.Add(-9*day).Format(time.DateOnly)+"'")
		id := one[string](t, b, "SELECT event_id FROM outbox_events")
		for i := range 2 {
			fresh, err := deliver(t.Context(), b.DB, box, inbox.Record{EventID: id}, func(*sql.Tx) error { return nil })
			require.NoError(t, err)
			require.Equal(t, i == 0, fresh)
		}
		require.Equal(t, 1, one[int](t, b, "SELECT count(*) FROM inbox_days, inbox_horizon WHERE event_day >= horizon"))
	}, outbox.Postgres, outbox.MySQL, outbox.MariaDB)
}
