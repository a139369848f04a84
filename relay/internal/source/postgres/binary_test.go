package postgres

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

func TestBinaryKeys_LanesHashTheBytes(t *testing.T) {
	t.Parallel()
	eachServer(t, func(t *testing.T, server string) {
		s := newSpace(t, server, articleDDL+`; ALTER TABLE outbox_events ALTER aggregate_id TYPE bytea USING NULL, ALTER event_id TYPE bytea USING NULL;
			INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload)
			SELECT int4send(n), 'o', int4send(n), 'T', '{}' FROM generate_series(-20, 19) n`)
		seen := 0
		for lane := range int32(testLanes) {
			st := s.openLanes(articleTable(), event.OwnLane{Lane: lane})
			got, err := st.Fetch(t.Context(), event.Fetch{Limit: 100, MaxBytes: 1 << 20})
			require.NoError(t, err)
			for _, e := range got.Events {
				seen++
				require.Len(t, *e.Key, 4)
				require.Equal(t, lane, event.LaneOf(*e.Key, testLanes))
				require.True(t, st.scanner.View().Lanes.Has(st.layout.binary.key.encode(*e.Key)))
				unsettled, err := st.Unsettled(t.Context(), []event.RowID{e.Row})
				require.NoError(t, err)
				require.Equal(t, *e.Key, unsettled[0].EventID)
			}
			require.NoError(t, st.Close())
		}
		require.Equal(t, 40, seen)
	})
}
