package sqlite

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table"
)

func TestSettle_AConstraintThatFailsAtCommitRejectsOnlyThatMark(t *testing.T) {
	t.Parallel()
	for name, openStore := range map[string]func(context.Context, table.Connect, event.StoreOptions) (*table.Store, error){
		"plain": table.Open, "mapped": table.OpenMapped,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path, db := newFile(t, "")
			write(t, db, "a-1", "b-1")
			_, err := db.ExecContext(t.Context(), `CREATE TABLE notes (event INTEGER REFERENCES outbox_events DEFERRABLE INITIALLY DEFERRED);
INSERT INTO notes SELECT id FROM outbox_events WHERE event_id = 'a-1'`)
			require.NoError(t, err)
			deleting := ownTable()
			deleting.AfterSend, deleting.AllowCascade = "delete", true
			s, err := openStore(t.Context(), TableAccess, event.StoreOptions{URL: "sqlite:" + path, Name: "test", Relay: "relay-1", Table: deleting})
			require.NoError(t, err)
			t.Cleanup(func() { require.NoError(t, s.Close()) })
			got, err := s.Fetch(t.Context(), event.Fetch{Limit: 10, MaxBytes: 1 << 20})
			require.NoError(t, err)
			require.Equal(t, []string{"a-1", "b-1"}, ids(got.Events))

			_, err = s.Settle(t.Context(), []event.Outcome{outcome(got.Events[0], event.StateSent)})
			require.NotNil(t, event.AsRejected(err), "%v", err)
			_, err = s.Settle(t.Context(), []event.Outcome{outcome(got.Events[1], event.StateSent)})
			require.NoError(t, err)

			var left string
			require.NoError(t, db.QueryRowContext(t.Context(), "SELECT group_concat(event_id) FROM outbox_events").Scan(&left))
			require.Equal(t, "a-1", left)
		})
	}
}
