package engine_test

import (
	"context"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/engine"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/tests/enginetest"
	"github.com/postrider/postrider/relay/internal/tests/relaytest"
)

// commits is a service's traffic, as a relay meets it.
type commits struct {
	gaps    []time.Duration // One comes before each commit.
	tailing bool            // The log announces each commit.
	lag     time.Duration   // A commit becomes visible so long after that.
	spacing time.Duration
	read    time.Duration // A read takes so long.
}

// randomGaps returns those of independent arrivals at a mean rate.
func randomGaps(perSecond float64) (gaps []time.Duration) {
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		gaps = append(gaps, time.Duration(random.ExpFloat64()/perSecond*float64(time.Second)))
	}
	return gaps
}

// relay returns the reads for each event, and how long each waited once it was visible, in ascending order.
func (c commits) relay(t *testing.T) (readsEach float64, waits []time.Duration) {
	synctest.Test(t, func(t *testing.T) {
		var reads atomic.Int64
		var visibleAt sync.Map
		db := relaytest.NewFakeDB()
		store := db.Open(relaytest.FakeStoreOptions{Fault: func(call relaytest.FakeCall) relaytest.FakeFault {
			if call.Op == "Fetch" {
				reads.Add(1)
				time.Sleep(c.read)
			}
			return relaytest.FakeFault{}
		}})
		sink := relaytest.NewFakeKafka(1).Sink(relaytest.FakeSinkOptions{
			Latency: func(string, int32) time.Duration { return 3 * time.Millisecond },
			Check: func(r *event.Record) *event.Failure {
				at, _ := visibleAt.Load(string(r.Key))
				waits = append(waits, time.Since(at.(time.Time)))
				return nil
			},
		})
		r := enginetest.New(engine.Options{Store: store, Flows: []event.Sink{sink}, AdaptivePolling: true, BatchInterval: c.spacing})
		if c.tailing {
			r.SetPollInterval(500 * time.Millisecond)
		}
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- r.Run(ctx) }()
		time.Sleep(time.Minute)
		reads.Store(0)
		for n, gap := range c.gaps {
			time.Sleep(gap)
			tx, key := db.Begin(), strconv.Itoa(n)
			tx.Insert(relaytest.NewRow{EventID: key, AggregateID: key})
			visibleAt.Store(key, time.Now().Add(c.lag))
			time.AfterFunc(c.lag, tx.Commit)
			if synctest.Wait(); c.tailing {
				r.Wake()
			}
		}
		readsEach = float64(reads.Load()) / float64(len(c.gaps))
		time.Sleep(time.Second)
		stop()
		require.NoError(t, <-ended)
	})
	require.Len(t, waits, len(c.gaps))
	slices.Sort(waits)
	t.Logf("%.1f reads for each event; the median wait is %s, and the longest %s", readsEach, waits[len(waits)/2], slices.Max(waits))
	return readsEach, waits
}

func TestReads_AreFewAtEverydayRates(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		commits
		reads  float64
		median time.Duration
	}{
		"tailing at an even 5 a second": {commits{gaps: slices.Repeat([]time.Duration{200 * ms}, 50), tailing: true}, 1.1, 0},
		"tailing at 5 a second":         {commits{gaps: randomGaps(5), tailing: true}, 2, 0},
		"tailing at 50 a second":        {commits{gaps: randomGaps(50), tailing: true}, 2, 0},
		"polling at 10 a second":        {commits{gaps: randomGaps(10)}, 18, 3 * ms},
		"polling at 50 a second":        {commits{gaps: randomGaps(50)}, 4.5, 3 * ms},
		"polling a distant database":    {commits{gaps: randomGaps(10), read: 4 * ms}, 4.5, 25 * ms},
		"polling at 500 a second":       {commits{gaps: randomGaps(500)}, 1, 2 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			reads, waits := c.relay(t)
			require.LessOrEqual(t, reads, c.reads)
			require.LessOrEqual(t, waits[len(waits)/2], c.median)
		})
	}
}

// A commit that waits for a synchronous standby is in the log well before it is visible.
func TestReads_FollowUpACommitThatWasNotVisibleYet(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for name, c := range map[string]commits{
		"one commit":                          {gaps: []time.Duration{0}, lag: 10 * ms},
		"a wake-up finds the commit before":   {gaps: []time.Duration{0, 11 * ms}, lag: 10 * ms},
		"a follow-up finds only one of two":   {gaps: []time.Duration{0, 7 * ms}, lag: 10 * ms},
		"every wake-up finds the one before":  {gaps: slices.Repeat([]time.Duration{4 * ms}, 200), lag: 3500 * time.Microsecond},
		"commits arrive faster than the lag":  {gaps: slices.Repeat([]time.Duration{7 * ms}, 200), lag: 20 * ms},
		"two commits within a batch interval": {gaps: []time.Duration{0, 30 * ms, 75 * ms}, lag: 10 * ms, spacing: 100 * ms},
		"random commits with a short lag":     {gaps: randomGaps(20), lag: ms},
		"random commits with a long lag":      {gaps: randomGaps(20), lag: 15 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			c.tailing = true
			_, waits := c.relay(t)
			require.LessOrEqual(t, slices.Max(waits), 2*c.lag+c.spacing+5*ms)
		})
	}
}
