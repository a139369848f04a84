package deadletters

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestReader_GoesOnAfterRetentionWithTheStatesOfTheRest(t *testing.T) {
	t.Parallel()
	brokers(t, func(t *testing.T, at seeds) {
		x := newRig(t, at, 1)
		deleted := x.dead(t, "deleted", "ORD-1")
		x.dead(t, "closed", "ORD-2")
		x.dead(t, "open", "ORD-3")
		x.act(t, Act{Do: Discarded, Filter: Filter{IDs: []string{"closed"}}})
		r, err := newReader(t.Context(), x.c, x.name)
		require.NoError(t, err)
		parts, err := r.Settled(t.Context())
		require.NoError(t, err)
		kafkatest.DeleteRecords(t, string(at), x.name, 0, deleted.Offset+1)

		states := map[string]State{}
		require.NoError(t, r.letters(t.Context(), parts, func(l *Letter, _ *kgo.Record) error {
			states[l.EventID] = l.State
			return nil
		}))
		require.Equal(t, map[string]State{"closed": Discarded, "open": Open}, states)

		_, err = r.fetchAll(t.Context(), []Position{deleted}) // A replay has planned it, and now needs its record.
		require.ErrorContains(t, err, "old records expire with the topic's retention")
		require.Equal(t, diagnosis.NotFound, diagnosis.As(err).Kind)
	})
}
