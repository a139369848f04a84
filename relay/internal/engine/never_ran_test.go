package engine_test

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/engine"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/tests/enginetest"
	"github.com/postrider/postrider/relay/internal/tests/relaytest"
)

// closedLanes notes that it was closed.
type closedLanes struct {
	event.Lanes
	closed int
}

func (l *closedLanes) Run(ctx context.Context, _ event.LaneKeeper) error {
	if ctx.Err() != nil {
		l.closed++
	}
	return nil
}

// refusingStore has no table to give.
type refusingStore struct{ event.Store }

func (refusingStore) Acquire(context.Context, func(string)) (<-chan struct{}, error) {
	return nil, errors.New("no table")
}

func (refusingStore) Close() error { return nil }

// closedSink likewise.
type closedSink struct {
	event.Sink
	closed int
}

func (s *closedSink) Close(context.Context) error {
	s.closed++
	return nil
}

// TestRun_ClosesLanesThatItNeverRan: what was opened for a run that does not come about is closed.
func TestRun_ClosesLanesThatItNeverRan(t *testing.T) {
	t.Parallel()
	lanes, sink := &closedLanes{}, &closedSink{Sink: new(relaytest.FakeSink)}
	r := enginetest.New(engine.Options{Store: refusingStore{relaytest.NewFakeDB().Open(relaytest.FakeStoreOptions{})}, Flows: []event.Sink{sink}, Claim: event.ClaimLanes, Lanes: lanes, LaneCount: 1})
	require.ErrorContains(t, r.Run(t.Context()), "no table")
	require.Equal(t, 1, lanes.closed)
	require.Equal(t, 1, sink.closed)
}
