package pgscan

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

// script is a Source with prepared responses. A lookup returns only the rows that were asked for.
type script struct {
	*testing.T
	answers []Response
}

func (s *script) Read(_ context.Context, q Request) (Response, error) {
	require.NotEmpty(s, s.answers, "a request that was not expected: %+v", q)
	a := s.answers[0]
	s.answers = s.answers[1:]
	a.Lookup = slices.DeleteFunc(a.Lookup, func(r Row) bool { return !q.Lookup.has(r.ID) })
	return a, nil
}

func (s *script) Claim(context.Context, []Row, int, int64) ([]Row, error) { return nil, nil }

// A transaction allocates id 11 and stays open while the cursor passes it and while it is looked up. It commits before the
// last read of the locks. The id must be read once more, although those locks give no reason to.
func TestFetch_RereadsAGapFilledJustAfterItsLookup(t *testing.T) {
	t.Parallel()
	due := func(id int64) Row {
		return Row{ID: id, Kind: KindDue, Size: 10, Event: &event.Event{Row: RowID(id)}}
	}
	held := func(names ...string) *Locks {
		v := &Locks{snapshot: snapshot{xmax: 1}}
		for _, name := range names {
			v.Add(name, "")
		}
		return v
	}
	for name, c := range map[string]struct {
		before []Response // the fetch during which it happens
		gap    func(*tracker)
	}{
		"locks at the end of the first request": {
			gap: func(t *tracker) { t.addGaps([]string{"1/1/1"}, ofIDs([]int64{5})) },
			before: []Response{
				{Forward: []Row{due(12)}, ForwardEnd: true, LocksAfter: held("2/2/2")},
				{Lookup: []Row{due(5)}, LocksAfter: held()},
			},
		},
		"locks at the beginning of the second request": {
			gap: func(t *tracker) {
				t.rechecking = []gapGroup{{holders: []string{"1/1/1"}, ids: ofIDs([]int64{5})}}
				t.ready = ofIDs([]int64{5})
			},
			before: []Response{
				{Forward: []Row{due(12)}, ForwardEnd: true},
				{LocksBefore: held("2/2/2"), LocksAfter: held()},
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := &script{T: t, answers: append(c.before, Response{LocksAfter: held(), ForwardEnd: true}, Response{Lookup: []Row{due(11)}})}
			e := &Scanner{source: s, limits: defaultLimits, tracker: newTracker(10)}
			c.gap(e.tracker)
			var came []event.RowID
			for range 2 {
				got, err := e.Fetch(t.Context(), event.Fetch{Limit: 10, MaxBytes: 1 << 20, Busy: came}, time.Unix(1, 0))
				require.NoError(t, err)
				for _, ev := range got.Events {
					came = append(came, ev.Row)
				}
			}
			require.Contains(t, came, event.RowID("11"))
		})
	}
}
