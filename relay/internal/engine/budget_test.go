package engine

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/share/budget"
	"github.com/postrider/postrider/relay/internal/tests/relaytest"
)

func TestBudget_EventIsReleasedOnce(t *testing.T) {
	t.Parallel()
	b, e := budget.New(budget.Amount{Events: 3, Bytes: 1 << 20}), &tracked{Event: &event.Event{Payload: make([]byte, 1000)}}
	b.Acquire(amountOf([]*tracked{e}))
	require.Equal(t, budget.Amount{Events: 1, Bytes: e.Size()}, b.Used())
	b.Release(e.takeShare())
	b.Release(e.takeShare())
	require.Zero(t, b.Used())
}

func TestBudget_AtLeastOnceRisksThreeBatchesWithAnyNumberOfFlows(t *testing.T) {
	inFlight := func(s event.Sink) int {
		return unstarted(Options{Batch: 10, Flows: []event.Sink{s, s, s}}).budget.Limit().Events
	}
	require.Equal(t, 30, inFlight(new(relaytest.FakeSink)))
	require.Equal(t, 60, inFlight(new(relaytest.FakeTransactions)))
}
