package share

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAResourceIsClosedByItsLastUser(t *testing.T) {
	open := 0
	get := func(s *Set) func() {
		_, release, err := Get(s, "key", func() (int, func(), error) { open++; return 0, func() { open-- }, nil })
		require.NoError(t, err)
		return release
	}
	s := new(Set)
	first, second, private := get(s), get(s), get(nil)
	require.Equal(t, 2, open)
	private()
	first()
	first()
	require.Equal(t, 1, open)
	second()
	require.Zero(t, open)
}

// admitted returns how many connections an outbox gets without waiting, and keeps them.
func admitted(t *testing.T, q *Quota) (n int) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	for ; ; n++ {
		if _, err := q.Enter(ctx); err != nil {
			return n
		}
	}
}

func TestSlowOutboxesLeaveHalfOfThePool(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		queue := NewQueue(10)
		slow := []*Quota{queue.Quota(), queue.Quota(), queue.Quota(), queue.Quota()}
		for _, q := range slow {
			leave, err := q.Enter(t.Context())
			require.NoError(t, err)
			<-time.After(LockWait)
			leave()
		}
		taken := 0
		for _, q := range slow {
			taken += admitted(t, q)
		}
		require.Equal(t, 5, taken)
		require.Equal(t, perOutbox, admitted(t, queue.Quota()))
	})
}

func TestATaskThatHangsLosesItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, s, began := t.Context(), new(Set), time.Now()
		for range atOnce {
			defer s.Turn(ctx, "open")()
		}
		s.Turn(ctx, "another")()
		require.Zero(t, time.Since(began))
		s.Turn(ctx, "open")()
		require.Equal(t, longestTurn, time.Since(began))
	})
}

func TestStuckOutboxesCannotTakeAnothersShareOrItsTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Memory
		accounts := make([]*Account, 100)
		for i := range accounts {
			accounts[i] = m.Open()
		}
		inFlight := 0
		for _, a := range accounts {
			began := time.Now()
			a.AwaitTurn(t.Context()) // and never ends it
			require.LessOrEqual(t, time.Since(began), drainTurn)
			events, _ := a.Claim(9000, 1)
			require.GreaterOrEqual(t, events, dividedEvents/100)
			inFlight += events
		}
		require.Equal(t, dividedEvents+commonEvents, inFlight)
		for _, a := range accounts[1:] {
			a.Close()
		}
		last := m.Open()
		events, _ := last.Claim(9000, 1)
		require.Equal(t, dividedEvents/2, events, "without a turn")
		last.AwaitTurn(t.Context())
		events, _ = last.Claim(9000, 1)
		require.Equal(t, 9000, events)
	})
}
