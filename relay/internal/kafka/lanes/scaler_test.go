package lanes

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// fleet is a model of eight relays and 16 lanes, as the relay that asks for help sees it. Rates are in events per second.
type fleet struct {
	scaler
	relayRate, databaseRate float64

	now                load
	backlog            float64
	active, rebalances int
}

func newFleet(least int, relayRate, databaseRate float64) *fleet {
	return &fleet{scaler: scaler{least: least}, relayRate: relayRate, databaseRate: databaseRate, active: least, now: load{at: time.Unix(0, 0)}}
}

// run writes events at a rate.
func (f *fleet) run(d time.Duration, writes float64) {
	for range d / time.Second {
		sent := min(f.backlog+writes, float64(f.active)*f.relayRate, f.databaseRate)
		f.backlog += writes - sent
		f.now.at, f.now.lanes = f.now.at.Add(time.Second), 16/f.active
		if f.now.marked += uint64(sent) / uint64(f.active); f.backlog == 0 {
			f.now.caughtUp++
		}
		if f.observe(f.now, func() (int, int) { return 8, f.active }); f.wanted() != f.active {
			f.active, f.rebalances = f.wanted(), f.rebalances+1
		}
	}
}

func TestScaler_AShortBacklogMovesNoLane(t *testing.T) {
	f := newFleet(1, 1000, 1e6)
	for range 20 {
		f.run(time.Second, 9000)
		f.run(20*time.Second, 10)
	}
	require.Zero(t, f.rebalances)
}

func TestScaler_KeepsHelpersForAsLongAsTheTrafficNeedsThem(t *testing.T) {
	f := newFleet(1, 1000, 1e6)
	f.run(2*time.Minute, 3000)
	require.Zero(t, f.backlog)
	f.run(10*time.Minute, 3000)
	settled := f.rebalances
	f.run(time.Hour, 3000)
	require.Zero(t, f.backlog)
	require.Equal(t, settled, f.rebalances, "steady traffic must not move lanes back and forth")

	f.run(4*time.Minute, 100)
	require.Equal(t, 1, f.active)
}

func TestScaler_SendsHelpersBackWhenTheDatabaseIsTheLimit(t *testing.T) {
	f := newFleet(1, 1000, 2000)
	f.backlog = 1e9
	f.run(time.Minute, 0)
	require.Equal(t, 2, f.active)
	tried := f.rebalances
	f.run(20*time.Minute, 0)
	require.LessOrEqual(t, f.rebalances-tried, 8, "four more trials at most")
	require.Greater(t, f.rebalances, tried, "the limit may have moved")
}

func TestScaler_AsksForNoHelpDuringAnOutage(t *testing.T) {
	f := newFleet(1, 1000, 0)
	f.run(time.Hour, 100)
	require.Zero(t, f.rebalances)
}

func TestScaler_StaysWithinTheMinimumAndTheMembers(t *testing.T) {
	f := newFleet(2, 1000, 1e6)
	f.run(5*time.Minute, 20_000)
	require.Equal(t, 8, f.active)
	f.run(time.Hour, 0)
	require.Equal(t, 2, f.active)
}

func TestScaler_AHelperAsksForNoHelp(t *testing.T) {
	s := scaler{least: 1}
	for second := range 100 {
		s.observe(load{at: time.Unix(int64(second), 0), lanes: 8, marked: uint64(1000 * second)}, func() (int, int) { return 8, 2 })
		require.Equal(t, 1, s.wanted())
	}
}
