package logrelay

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/source/cdc"
)

// distantTable answers the query for blocked keys after 10 ms, and finds none.
type distantTable struct{ Parked }

func (distantTable) BlockedKeys(context.Context, int) ([]string, error) {
	time.Sleep(10 * time.Millisecond)
	return nil, nil
}

type quietTerm struct{ cdc.Term }

func (quietTerm) KeysUnblocked() {}

func distantSession(t *testing.T) *session {
	s := &session{Relay: New(Options{Parked: distantTable{}}), term: quietTerm{}}
	t.Cleanup(s.lookups.Wait)
	require.NoError(t, s.refreshBlocked(t.Context(), nil))
	return s
}

func TestBlockedKeys_SteadyTrafficDoesNotWaitForTheQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := distantSession(t)
		for range 1000 {
			time.Sleep(5 * time.Millisecond)
			began := time.Now()
			require.NoError(t, s.refreshBlocked(t.Context(), nil))
			require.Zero(t, time.Since(began))
		}
	})
}

func TestBlockedKeys_DistantRemindersDoNotMakeTrafficWaitForTheQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := distantSession(t)
		for range 1000 {
			time.Sleep(5 * time.Millisecond)
			began := time.Now()
			require.NoError(t, s.refreshBlocked(t.Context(), nil))
			require.Zero(t, time.Since(began))
			s.blocked.add(map[string]bool{})
		}
	})
}

func TestBlockedKeys_AnEarlierQueryDoesNotUnblockAKeyThatWasJustParked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := distantSession(t)
		time.Sleep(900 * time.Millisecond)
		require.NoError(t, s.refreshBlocked(t.Context(), nil))
		require.NotNil(t, s.blocked.next)
		s.blocked.add(map[string]bool{"k": true})
		s.lookups.Wait()
		require.NoError(t, s.refreshBlocked(t.Context(), nil))
		require.True(t, s.blocked.keys["k"])
	})
}
