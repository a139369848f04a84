package engine

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/engine/gate"
	"github.com/postrider/postrider/relay/internal/event"
)

// spreading is a spread over two flows and four lanes, for which as many events wait as the test says.
type spreading struct {
	*spread
	waiting int
}

func newSpreading() *spreading {
	s := &spreading{}
	o := Options{Flows: make([]event.Sink, 2), LaneCount: 4, SpreadFrom: 10}
	s.spread = newSpread(o, gate.NewGate(gate.Options{Lanes: o.LaneCount}), func() int { return s.waiting })
	return s
}

// read is what a read does that found an event of the lane, or nothing.
func (s *spreading) read(more bool, lanes ...int32) (evs []*tracked) {
	s.assign(more, len(lanes), time.Now())
	for _, lane := range lanes {
		evs = append(evs, &tracked{Event: &event.Event{}, order: gate.Event{Row: gate.RowID(strconv.Itoa(int(lane))), Lane: lane}})
		s.gate.Admit([]*gate.Event{&evs[len(evs)-1].order})
	}
	return evs
}

func TestSpread_OneFlowWhileFewCome(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSpreading()
		s.read(false)
		require.Equal(t, []int32{0, 0, 0, 0}, s.flowOf)
		s.waiting = 10
		s.read(false)
		require.Equal(t, []int32{0, 1, 0, 1}, s.flowOf, "one flow has too much to do")
		s.waiting = 0
		time.Sleep(calmPeriod)
		s.read(false)
		require.Equal(t, []int32{0, 1, 0, 1}, s.flowOf, "a moment of calm is none")
		time.Sleep(time.Millisecond)
		s.read(false)
		require.Equal(t, []int32{0, 0, 0, 0}, s.flowOf)
		s.read(true)
		require.Equal(t, []int32{0, 1, 0, 1}, s.flowOf, "the table has a backlog")
	})
}

// TestSpread_LaneAtWorkKeepsItsFlow, or its keys would lose their order.
func TestSpread_LaneAtWorkKeepsItsFlow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSpreading()
		evs := s.read(false, 1)
		s.read(true)
		require.Equal(t, []int32{0, 0, 0, 1}, s.flowOf)
		require.EqualValues(t, 0, s.flow(evs[0]))

		// Reading pauses for it, but not for long, and not again soon.
		began := time.Now()
		s.drainMisplaced(t.Context())
		require.Equal(t, drainPause, time.Since(began))
		s.drainMisplaced(t.Context())
		require.Equal(t, drainPause, time.Since(began))

		time.Sleep(drainEvery)
		s.read(true)
		go func() {
			time.Sleep(time.Millisecond)
			s.gate.Settle(&evs[0].order, gate.Sent)
		}()
		began = time.Now()
		s.drainMisplaced(t.Context())
		require.Equal(t, time.Millisecond, time.Since(began))
		s.read(true)
		require.Equal(t, []int32{0, 1, 0, 1}, s.flowOf)
	})
}

// TestSpread_WithoutLanes and with SpreadFrom 0 nothing changes: each lane has its flow.
func TestSpread_WithoutLanes(t *testing.T) {
	t.Parallel()
	still := newSpread(Options{Flows: make([]event.Sink, 2), LaneCount: 3}, gate.NewGate(gate.Options{Lanes: 3}), func() int { return 0 })
	still.assign(false, 0, time.Now())
	require.Equal(t, []int32{0, 1, 0}, still.flowOf)
	single := newSpread(Options{Flows: make([]event.Sink, 2), SpreadFrom: 10}, gate.NewGate(gate.Options{Lanes: 0}), func() int { return 0 })
	single.assign(true, 0, time.Now())
	require.EqualValues(t, 1, single.flow(&tracked{Event: &event.Event{}, order: gate.Event{Lane: 1}}))
}

func TestSpread_AllFlowsAfterALargeRead(t *testing.T) {
	t.Parallel()
	s := newSpreading()
	s.assign(false, s.threshold, time.Now()) // No queue forms, since the reader waits for the sender.
	require.Equal(t, []int32{0, 1, 0, 1}, s.flowOf)
}
