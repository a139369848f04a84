package relaytest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

// BesideSent measures reads with lanes beside rows that are done. A key is blocked at the bottom of the table, below
// all of them: its first event, "dead", is DEAD, and two NEW ones, "behind-1" and "behind-2", wait behind it.
type BesideSent struct {
	Open  func() Store // claim: lanes
	Lanes int32
	Fill  func(sent int)             // the key at the bottom and so many SENT rows
	Write func(prefix string, n int) // NEW rows of keys of their own
}

// BesidePace is how long things took; medians but for those that happen once.
type BesidePace struct {
	First    time.Duration // the first owner, who must read what is there
	TakeOver time.Duration // Own, Doubts and a read of the next owner
	Idle     time.Duration
	Busy     time.Duration // a read of 100 events
	Reopened time.Duration // until the events behind the dead one have come
}

// besideClient is a relay's part in the measurement.
type besideClient struct {
	Store
	t       testing.TB
	blocked []event.Blocked
	fetches int64
}

// besideCost is the work of a step, in units that do not depend on the machine's speed.
type besideCost struct{ fetches, reads int64 }

// besideCosts are the steps whose cost must not grow with the sent rows. idle and busy are medians.
type besideCosts struct {
	takeOver, idle, busy besideCost
	counted              bool // The store has a ReadCost.
}

type readCounter interface{ ReadCost() int64 }

// cost returns the work done since an earlier result, or since the store was opened.
func (c *besideClient) cost(since besideCost) besideCost {
	now := besideCost{fetches: c.fetches - since.fetches}
	if s, ok := c.Store.(readCounter); ok {
		now.reads = s.ReadCost() - since.reads
	}
	return now
}

// Measure fills the table and measures.
func (b BesideSent) Measure(t testing.TB, sent int) (p BesidePace) {
	t.Helper()
	p, _ = b.measure(t, sent)
	return p
}

func (b BesideSent) measure(t testing.TB, sent int) (p BesidePace, costs besideCosts) {
	t.Helper()
	b.Fill(sent)
	began := time.Now()
	c := b.takeOver(t, "")
	p.First = time.Since(began)
	low := c.Low()
	require.NoError(t, c.Close())
	began = time.Now()
	c = b.takeOver(t, low)
	p.TakeOver, costs.takeOver = time.Since(began), c.cost(besideCost{})
	defer func() { require.NoError(t, c.Close()) }()
	_, costs.counted = c.Store.(readCounter)
	var idle, busy besideSamples
	for round := range 20 {
		require.Empty(t, idle.add(c))
		b.Write(fmt.Sprintf("n%d-", round), 100)
		events := busy.add(c)
		require.Len(t, events, 100)
		c.sent(events)
	}
	p.Idle, costs.idle = idle.median()
	p.Busy, costs.busy = busy.median()
	p.Reopened = c.reopen()
	return p, costs
}

// besideSamples are measurements of one Fetch each.
type besideSamples struct {
	times []time.Duration
	reads []int64
}

func (s *besideSamples) add(c *besideClient) []*event.Event {
	c.t.Helper()
	before, began := c.cost(besideCost{}), time.Now()
	got := c.read()
	s.times, s.reads = append(s.times, time.Since(began)), append(s.reads, c.cost(before).reads)
	return got.Events
}

func (s *besideSamples) median() (time.Duration, besideCost) {
	slices.Sort(s.times)
	slices.Sort(s.reads)
	return s.times[len(s.times)/2], besideCost{fetches: 1, reads: s.reads[len(s.reads)/2]}
}

func (b BesideSent) takeOver(t testing.TB, low string) *besideClient {
	t.Helper()
	c := &besideClient{Store: b.Open(), t: t}
	var own []event.OwnLane
	for lane := range b.Lanes {
		own = append(own, event.OwnLane{Lane: lane, Low: low})
	}
	require.NoError(t, c.Own(t.Context(), own))
	ds, err := c.Doubts(t.Context(), 1000)
	require.NoError(t, err)
	require.Len(t, ds, 1)
	c.blocked = []event.Blocked{{Key: ds[0].Key, Head: ds[0].Row}}
	for {
		got := c.read()
		require.Empty(t, got.Events)
		if !got.More {
			return c
		}
	}
}

func (c *besideClient) read(reopened ...event.Blocked) event.Fetched {
	c.t.Helper()
	c.fetches++
	got, err := c.Fetch(c.t.Context(), event.Fetch{Limit: 2000, MaxBytes: 8 << 20, Blocked: c.blocked, Reopened: reopened})
	require.NoError(c.t, err)
	return got
}

func (c *besideClient) sent(evs []*event.Event) {
	c.t.Helper()
	outs := make([]event.Outcome, len(evs))
	for i, e := range evs {
		outs[i] = event.Outcome{Row: e.Row, EventID: e.ID, From: e.State, State: event.StateSent}
	}
	lost, err := c.Settle(c.t.Context(), outs)
	require.NoError(c.t, err)
	require.Empty(c.t, lost)
}

func (c *besideClient) reopen() time.Duration {
	c.t.Helper()
	_, _, err := c.Discard(c.t.Context(), event.Filter{EventIDs: []string{"dead"}}, "not needed", false)
	require.NoError(c.t, err)
	began := time.Now()
	opened := c.blocked
	c.blocked = nil
	var came []*event.Event
	for len(came) < 2 {
		require.Less(c.t, time.Since(began), 10*time.Minute)
		came = append(came, c.read(opened...).Events...)
		opened = nil
	}
	require.Equal(c.t, []string{"behind-1", "behind-2"}, ids(came))
	return time.Since(began)
}

// CompareBesideSent checks that polls and a takeover cost the same beside a million sent rows as beside few. bed must
// return a new table each time.
//
// The cost of a step is its number of fetches, and the rows or pages that the database has read for it according to the
// store's method ReadCost() int64. A store without that method is judged by durations, which need an idle machine.
func CompareBesideSent(t *testing.T, bed func() BesideSent) {
	const few, many = 10_000, 1_000_000
	t.Helper()
	lessPace, less := bed().measure(t, few)
	morePace, more := bed().measure(t, many)
	t.Logf("beside %d sent rows: %+v, %+v", few, lessPace, less)
	t.Logf("beside %d sent rows: %+v, %+v", many, morePace, more)
	for _, step := range []struct {
		name               string
		less, more         besideCost
		lessTime, moreTime time.Duration
	}{
		{"takeover", less.takeOver, more.takeOver, lessPace.TakeOver, morePace.TakeOver},
		{"idle read", less.idle, more.idle, lessPace.Idle, morePace.Idle},
		{"read of 100 events", less.busy, more.busy, lessPace.Busy, morePace.Busy},
	} {
		require.LessOrEqual(t, step.more.fetches, 2*step.less.fetches, "fetches for the %s", step.name)
		if less.counted { // The factor allows for deeper indexes.
			require.LessOrEqual(t, step.more.reads, 2*step.less.reads, "reads for the %s", step.name)
		} else {
			require.Less(t, step.moreTime, 3*step.lessTime+50*time.Millisecond, "duration of the %s", step.name)
		}
	}
	require.True(t, !less.counted || less.busy.reads > 0, "ReadCost does not count the reads of a Fetch")
}
