package postgres

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
)

func TestFetch_ManyRowsThatAreBroughtForwardPrecedeALaterOne(t *testing.T) {
	t.Parallel()
	s := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), articleDDL)
	const insert = "INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, created_at, next_retry_at) "
	exec(t, s.conn(), insert+`SELECT 'e' || n, 'Order', 'k', 'T', '{}', now() - interval '1 hour', now() + interval '1 hour' FROM generate_series(1, 7) n`)
	st := s.open(func(o *event.StoreOptions) { o.Table = articleTable() })
	require.Empty(t, s.fetch(st))
	st.keeper.stop() // No sweep finds them.
	exec(t, s.conn(), "UPDATE outbox_events SET next_retry_at = now() WHERE id < 7")
	exec(t, s.conn(), insert+`VALUES ('later', 'Order', 'k', 'T', '{}', now(), now())`)

	f := event.Fetch{Limit: 2, MaxBytes: 1 << 20}
	var fetched []*event.Event
	for range 10 {
		got, err := st.Fetch(t.Context(), f)
		require.NoError(t, err)
		for _, e := range got.Events {
			fetched, f.Busy = append(fetched, e), append(f.Busy, e.Row)
		}
	}
	require.Equal(t, "[e1 e2 e3 e4 e5 e6 later]", fmt.Sprint(names(fetched)))
}
