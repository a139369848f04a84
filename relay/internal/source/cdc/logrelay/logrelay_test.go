package logrelay

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func TestSimulation_ExactlyOnceAndInOrderThroughFaults(t *testing.T) {
	first := tier.Seed(t)
	synctest.Test(t, func(t *testing.T) {
		for i := range tier.Pick[uint64](500, 20_000) {
			w := newWorld(first + i)
			w.faults, w.poison = 25, true
			for w.faults > 0 {
				w.write(20)
				w.outage = w.rand.IntN(3)
				w.lead(t.Context())
			}
			w.lead(t.Context())
			w.repair(len(w.parked))
			require.NoError(t, w.fatal, "seed %d", first+i)
			require.Equal(t, w.written(), w.published, "seed %d", first+i)
			require.Equal(t, len(w.log), w.confirmed, "seed %d", first+i)
		}
	})
}

func TestOutageParksNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(1)
		w.lead(t.Context())
		w.write(50)
		w.outage = 500
		w.lead(t.Context())
		require.Zero(t, w.everParked)
		require.Equal(t, w.written(), w.published)
	})
}

func TestLostPositionStopsUntilReset(t *testing.T) {
	for name, lose := range map[string]func(w *world, older []byte){
		"slot dropped":      func(w *world, _ []byte) { w.slot = false },
		"checkpoint gone":   func(w *world, _ []byte) { w.checkpoint = nil },
		"checkpoint rewind": func(w *world, older []byte) { w.checkpoint = older },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(1)
			w.lead(t.Context())
			older := w.checkpoint
			w.write(10)
			w.lead(t.Context())
			lose(w, older)
			w.lead(t.Context())
			require.ErrorIs(t, w.fatal, cdc.ErrPositionLost)
			require.ErrorContains(t, w.fatal, "postrider source reset")

			stored, err := ParseCheckpoint(w.checkpoint)
			require.NoError(t, err)
			_, w.fatal = Reset(t.Context(), w.leader, w.leader, stored, false)
			w.write(10)
			w.lead(t.Context())
			require.NoError(t, w.fatal)
			require.Equal(t, w.written(), w.published)
		})
	}
}

func TestExistingRowsRequireASnapshotChoice(t *testing.T) {
	w := newWorld(1)
	w.write(1)
	w.snapshot = SnapshotUnset
	w.lead(t.Context())
	require.ErrorContains(t, w.fatal, "relay.snapshot")
	require.False(t, w.slot)

	w.snapshot, w.fatal = SnapshotNever, nil
	w.lead(t.Context())
	require.NoError(t, w.fatal)
	require.Empty(t, w.parked)
	require.Empty(t, w.published)
}

func TestParseCheckpoint(t *testing.T) {
	c, err := ParseCheckpoint([]byte(`{"format":1,"position":{"log":"x","ordinal":2},"seq":3,"count":2,"park":[1],"digest":"7"}`))
	require.NoError(t, err)
	require.Equal(t, &Checkpoint{Format: 1, Position: &cdc.Position{Log: "x", Ordinal: 2}, Seq: 3, Count: 2, Park: []int{1}, Digest: 7}, c)
	for stored, want := range map[string]string{
		`{"format":2,"seq":"x"}`: "upgrade", `{`: "corrupt", `null`: "corrupt", `{"format":1,"count":1,"park":[1]}`: "corrupt",
	} {
		_, err := ParseCheckpoint([]byte(stored))
		require.ErrorContains(t, err, want, stored)
	}
}
