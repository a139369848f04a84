package schedule

import (
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRule_ClassifiesByDelay(t *testing.T) {
	t.Parallel()
	written := time.Unix(1_000_000, 0)
	delays := []time.Duration{-time.Minute - 1, -time.Minute, -time.Second, 0, time.Second, time.Second + 1, time.Minute, time.Minute + 1}
	for rule, want := range map[Rule][]Kind{
		{}:                         {Short, Ordinary, Ordinary, Ordinary, Ordinary, Short, Short, Scheduled},
		{Margin: time.Second}:      {Short, Short, Ordinary, Ordinary, Ordinary, Scheduled, Scheduled, Scheduled},
		{Margin: time.Hour}:        {Ordinary, Ordinary, Ordinary, Ordinary, Ordinary, Short, Short, Short},
		{Margin: Never}:            {Ordinary, Ordinary, Ordinary, Ordinary, Ordinary, Ordinary, Ordinary, Ordinary},
		{Own: true, Margin: Never}: {Short, Short, Short, Short, Short, Scheduled, Scheduled, Scheduled},
	} {
		for i, delay := range delays {
			require.Equal(t, want[i], rule.Kind(written.Add(delay), written), "%+v, %s", rule, delay)
		}
		require.Equal(t, Ordinary, rule.Kind(time.Time{}, written))
	}
	require.Equal(t, Short, Rule{}.Kind(written, time.Time{}), "an unknown delay neither blocks nor moves")
	require.Equal(t, Ordinary, Rule{Margin: Never}.Kind(written, time.Time{}))
}

// drain reads a table in pages of these sizes, as a scan does, and returns the ids of each key in sending order.
func drain(t *testing.T, timed, others []Row[int], timedPage, page int) map[string][]int {
	timed, sent := slices.Clone(timed), map[string][]int{}
	slices.SortStableFunc(timed, func(a, b Row[int]) int { return a.At.Compare(b.At) })
	for len(timed)+len(others) > 0 {
		taken, upcoming := map[int]bool{}, others[:min(page, len(others))]
		send := func(r Row[int]) bool {
			sent[*r.Key], taken[r.ID] = append(sent[*r.Key], r.ID), true
			return true
		}
		take := func(i int) bool { return send(timed[i]) }
		q := NewQueue(timed[:min(timedPage, len(timed))], len(timed) >= timedPage)
		for q.LongDue(Rule{}, upcoming, take); len(upcoming) > 0 && q.Before(upcoming[0], take); upcoming, others = upcoming[1:], others[1:] {
			send(upcoming[0])
		}
		if len(others) == 0 {
			q.UpTo(math.MaxInt, time.Time{}, take)
		}
		require.NotEmpty(t, taken, "a read made no progress")
		timed = slices.DeleteFunc(timed, func(r Row[int]) bool { return taken[r.ID] })
	}
	return sent
}

// drawTable writes a row each second, from transactions that began up to slowest seconds earlier.
func drawTable(random *rand.Rand, slowest int) (timed, others []Row[int]) {
	for id := range 300 {
		r := Row[int]{Key: new(strconv.Itoa(random.IntN(8))), ID: id, At: time.Unix(int64(1_000+id-random.IntN(slowest+1)), 0)}
		if random.IntN(3) == 0 {
			r.At = r.At.Add(time.Duration(2+random.IntN(80)) * time.Second)
			timed = append(timed, r)
		} else {
			others = append(others, r)
		}
	}
	return timed, others
}

func TestQueue_OrdersEachKeyAsIfItWereAlone(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		random, slowest, timedPage := rand.New(rand.NewPCG(seed, 0)), 50, 1_000
		if seed%2 == 0 { // Where times follow the ids, the size of the page does not matter either.
			slowest, timedPage = 0, 1+random.IntN(20)
		}
		timed, others := drawTable(random, slowest)
		for key, got := range drain(t, timed, others, timedPage, 1+random.IntN(40)) {
			alone := func(rows []Row[int]) []Row[int] {
				return slices.DeleteFunc(slices.Clone(rows), func(r Row[int]) bool { return *r.Key != key })
			}
			require.Equal(t, drain(t, alone(timed), alone(others), 1_000, 1_000)[key], got, "seed %d", seed)
		}
	}
}

func TestQueue_NeverPutsARowBeforeAnOlderUnscheduledOne(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 1))
		timed, others := drawTable(random, 500)
		sent := drain(t, timed, others, 1+random.IntN(20), 1+random.IntN(20))
		for _, r := range others {
			ids := sent[*r.Key]
			require.Equal(t, r.ID, slices.Max(ids[:slices.Index(ids, r.ID)+1]), "seed %d", seed)
		}
	}
}

func TestQueue_DoesNotLeaveARowToTheEndOfABacklog(t *testing.T) {
	t.Parallel()
	due := time.Unix(1_000, 0)
	q, take := NewQueue([]Row[int]{{Key: new("k"), ID: 1, At: due}}, false), func(int) bool { return true }
	q.LongDue(Rule{}, []Row[int]{{ID: 2, At: due.Add(time.Hour)}, {ID: 3, At: due}}, take)
	require.True(t, q.Unfinished(), "one row's time may be wrong")
	q.LongDue(Rule{}, []Row[int]{{ID: 4, At: due.Add(time.Hour)}}, take)
	require.False(t, q.Unfinished())
}
