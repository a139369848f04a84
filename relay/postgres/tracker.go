package postgres

import (
	"cmp"
	"container/heap"
	"maps"
	"math"
	"slices"
	"time"
)

// Bounds of what the tracker remembers. Beyond them it remembers less exactly and looks at more rows
// than it must; it never forgets.
const (
	usualGaps  = 200_000 // ranges of missing ids, 16 bytes each
	maxDelayed = 100_000 // NEW rows with a time in the future; the rest is found by the sweep
	maxWaits   = 32      // keys that wait, of which a later relay is told; see ends
)

// tracker knows where every row up to the cursor is that may still have to be returned. A row up to the
// cursor is in exactly one of these places, or settled, or found by the index of due rows:
//
//	gaps     missing when the cursor passed; may appear when a holder ends
//	ready    to be looked at in the next read: it appeared, was handed back, or its time has come
//	out      returned and not settled
//	passed   of a key whose gate was closed: from the first such row on
//	replay   of a key whose gate has opened again: from here on
//	delayed  NEW with a time in the future
//
// It is bookkeeping only: no SQL, no clock, no locking.
type tracker struct {
	cursor  int64
	gaps    []gapGroup
	maxGaps int // ranges in gaps
	ready   spans
	waiting []gapGroup // groups some of whose ids are in ready: back to gaps when they are still missing
	out     map[int64]taken
	passed  map[string]stretch
	replay  map[string]stretch
	delayed delays
	pinned  spans // blocking rows of open keys that no index finds; they are in delayed too

	nonPositive bool // see includeNonPositive

	// settled rows may still be called busy by a Fetch that began before its caller knew of the mark.
	settled map[int64]taken
}

// stretch is the rows of a key from an id on. That id need not be one of the key's; row is, at or before it: by its
// key a later relay finds out whose rows they are.
type stretch struct{ from, row int64 }

// taken is what a row said when it was returned.
type taken struct {
	attempts int32
	retry    bool // FAILED: the index of due rows finds it again
}

func newTracker(cursor int64) *tracker {
	return &tracker{
		cursor: cursor, maxGaps: usualGaps, out: map[int64]taken{}, passed: map[string]stretch{}, replay: map[string]stretch{},
		settled: map[int64]taken{},
	}
}

// before is a tracker that reads from a cursor on and knows what this one knows of the rows up to it. A Fetch that is
// under way goes on with this one; what it returns is named as busy the next time.
func (t *tracker) before(cursor int64) *tracker {
	b := newTracker(cursor)
	b.maxGaps, b.out = t.maxGaps, maps.Clone(t.out)
	b.ready, b.pinned = t.ready.upTo(cursor), t.pinned.upTo(cursor)
	for _, groups := range [][]gapGroup{t.gaps, t.waiting} {
		for _, g := range groups {
			b.addGaps(g.holders, g.ids.upTo(cursor))
		}
	}
	for _, in := range []map[string]stretch{t.passed, t.replay} {
		for key, rest := range in {
			b.wait(key, rest)
		}
	}
	for _, d := range t.delayed {
		if d.id <= cursor {
			b.delay(d.id, d.due)
		}
	}
	return b
}

// includeNonPositive has the ids up to 0 read once. Cursors and saved positions start above them.
func (t *tracker) includeNonPositive() {
	if !t.nonPositive {
		t.nonPositive = true
		t.ready = t.ready.union(spans{{math.MinInt64, 0}})
	}
}

// handedBack moves rows that were returned and are neither busy nor settled any more to ready.
func (t *tracker) handedBack(busy []int64) {
	var back []int64
	for id := range t.out {
		if _, still := slices.BinarySearch(busy, id); !still {
			back = append(back, id)
			delete(t.out, id)
		}
	}
	t.ready = t.ready.union(ofIDs(back).upTo(t.cursor)) // those beyond come in their turn
}

// adopt notes busy rows that another store of the same relay returned. It counts those that are out now: fewer than
// all mean that some were handed back.
func (t *tracker) adopt(busy []int64) (out int) {
	for id := range t.settled {
		if _, still := slices.BinarySearch(busy, id); !still {
			delete(t.settled, id)
		}
	}
	for _, id := range busy {
		if _, known := t.out[id]; known {
			out++
		} else if _, marked := t.settled[id]; !marked {
			t.out[id] = taken{attempts: -1}
			out++
		}
	}
	return out
}

// gates brings passed and replay in line with the gates: what is closed waits, what is open is read.
func (t *tracker) gates(closed map[string]int64, reopened []int64) {
	for key, rest := range t.replay {
		if head, c := closed[key]; c {
			if head >= rest.from && head <= t.cursor { // the replay would have come to it, and the retry index may not
				t.ready = t.ready.union(spans{{head, head}})
			}
			delete(t.replay, key)
			begin(t.passed, key, rest)
		}
	}
	for key, rest := range t.passed {
		if _, c := closed[key]; !c {
			delete(t.passed, key)
			begin(t.replay, key, rest)
		}
	}
	// A person may have made the head NEW. Heads beyond the cursor are still to come.
	t.ready = t.ready.union(ofIDs(reopened).upTo(t.cursor))
}

// pass notes a row of a closed key.
func (t *tracker) pass(key string, id int64) { begin(t.passed, key, stretch{id, id}) }

// begin makes a key's stretch begin no later than s.
func begin(in map[string]stretch, key string, s stretch) {
	if first, there := in[key]; !there || s.from < first.from {
		in[key] = s
	}
}

// forget drops keys of other lanes: nothing of them is to be read any more.
func (t *tracker) forget(set *laneSet) {
	other := func(key string, _ stretch) bool { return !set.has(key) }
	maps.DeleteFunc(t.passed, other)
	maps.DeleteFunc(t.replay, other)
}

// replayFrom is the first id that a reopened key still has to be read from.
func (t *tracker) replayFrom() int64 {
	from := successor(t.cursor)
	for _, rest := range t.replay {
		from = min(from, rest.from)
	}
	return from
}

// replayedTo notes that all reopened keys were read below id; keys that have nothing left are done.
func (t *tracker) replayedTo(id int64) {
	for key, rest := range t.replay {
		if rest.from = max(rest.from, id); rest.from > t.cursor {
			delete(t.replay, key)
		} else {
			t.replay[key] = rest
		}
	}
}

// suspect moves the ids of groups whose holders have changed to ready and returns them.
func (t *tracker) suspect(v *lockView) spans {
	var found spans
	t.gaps = slices.DeleteFunc(t.gaps, func(g gapGroup) bool {
		if !g.check(v) {
			return false
		}
		found = found.union(g.ids)
		t.waiting = append(t.waiting, g)
		return true
	})
	t.ready = t.ready.union(found)
	return found
}

// unsettledFrom is the lowest gap that may have been filled by now, by the locks, without having been among
// the ids that were looked at last.
func (t *tracker) unsettledFrom(v *lockView, looked spans) int64 {
	from := int64(math.MaxInt64)
	for _, groups := range [][]gapGroup{t.gaps, t.waiting} {
		for i := range groups {
			if left := groups[i].ids.minus(looked); len(left) > 0 && groups[i].changed(v) {
				from = min(from, left[0].lo)
			}
		}
	}
	return from
}

// looked notes that the ready ids in done were looked at, later than the locks: those in appeared are
// rows now, and of these keep has still to be returned. Ids that have not appeared go back to their
// group, or are forgotten when nobody is left who could fill them.
func (t *tracker) looked(done, appeared, keep spans) {
	t.ready = t.ready.minus(done).union(keep)
	var open []gapGroup
	for _, g := range t.waiting {
		t.addGaps(g.holders, g.ids.both(done).minus(appeared))
		if g.ids = g.ids.minus(done); len(g.ids) > 0 {
			open = append(open, g)
		}
	}
	t.waiting = open
}

// addGaps notes missing ids that the holders may fill; without holders nobody can.
func (t *tracker) addGaps(holders []string, ids spans) {
	if len(holders) == 0 || len(ids) == 0 {
		return
	}
	i := slices.IndexFunc(t.gaps, func(g gapGroup) bool { return slices.Equal(g.holders, holders) })
	if i < 0 {
		t.gaps = append(t.gaps, gapGroup{holders: holders})
		i = len(t.gaps) - 1
	}
	g := &t.gaps[i]
	if n := len(g.ids); n > 0 && ids[0].lo > g.ids[n-1].hi+1 {
		g.ids = append(g.ids, ids...) // in place: a group that waits for a long transaction is large
	} else {
		g.ids = g.ids.union(ids)
	}
	t.boundGaps()
}

func (t *tracker) boundGaps() {
	n := 0
	for i := range t.gaps {
		n += len(t.gaps[i].ids)
	}
	if n <= t.maxGaps {
		return
	}
	slices.SortFunc(t.gaps, func(a, b gapGroup) int { return cmp.Compare(len(b.ids), len(a.ids)) })
	t.gaps[0].ids = t.gaps[0].ids.coarse(len(t.gaps[0].ids) / 2)
}

// delay notes a NEW row that is due later.
func (t *tracker) delay(id int64, due time.Time) {
	if t.delayed.Len() < maxDelayed {
		heap.Push(&t.delayed, delay{id, due})
	}
}

// wakeDelayed moves rows whose time has come to ready.
func (t *tracker) wakeDelayed(now time.Time) {
	var woken []int64
	for t.delayed.Len() > 0 && !t.delayed[0].due.After(now) {
		woken = append(woken, heap.Pop(&t.delayed).(delay).id)
	}
	t.ready = t.ready.union(ofIDs(woken))
}

// low is the lowest id that may still have to be returned.
func (t *tracker) low() int64 { return max(min(t.unpassed(), t.firstPassed()), 1) }

// firstPassed is the lowest id that is passed over because its key waits.
func (t *tracker) firstPassed() int64 {
	low := int64(math.MaxInt64)
	for _, rest := range t.passed {
		low = min(low, rest.from)
	}
	return low
}

// ends says where the next relay begins if it is told of the keys that wait, each by one of its rows: below low
// nothing has to be read but rows of theirs. More keys than it can be told of keep low down.
func (t *tracker) ends() (low int64, waits []int64) {
	low = t.unpassed()
	for _, rest := range t.passed {
		if rest.from < low {
			waits = append(waits, rest.row)
		}
	}
	slices.Sort(waits)
	if len(waits) > maxWaits {
		low, waits = waits[maxWaits], waits[:maxWaits]
	}
	return max(low, 1), waits
}

// unpassed is low for what is not passed over because its key waits.
func (t *tracker) unpassed() int64 {
	low := t.there()
	for _, g := range t.gaps {
		low = min(low, g.ids[0].lo)
	}
	return max(min(low, t.ready.firstPositive()), 1)
}

// there is unpassed for rows that are there: a transaction may keep a gap open for hours.
func (t *tracker) there() int64 {
	low, ready := t.replayFrom(), t.ready
	for _, g := range t.waiting {
		ready = ready.minus(g.ids)
	}
	low = min(low, ready.firstPositive(), t.pinned.firstPositive())
	for id, row := range t.out {
		if !row.retry {
			low = min(low, id)
		}
	}
	return low
}

// wait takes over a key's rows that wait: those beyond the cursor are read anyhow.
func (t *tracker) wait(key string, rest stretch) {
	if rest.from <= t.cursor {
		begin(t.passed, key, rest)
	}
}

// knows says that the row, which is due, is in one of the tracker's places, so that a sweep need not bring
// it.
func (t *tracker) knows(id int64, key *string, now time.Time) bool {
	if id > t.cursor || t.ready.has(id) || t.pinned.has(id) {
		return true
	}
	if _, busy := t.out[id]; busy {
		return true
	}
	if key != nil {
		for _, in := range []map[string]stretch{t.passed, t.replay} {
			if rest, there := in[*key]; there && id >= rest.from {
				return true
			}
		}
	}
	// A person may have brought forward what is due much later.
	soon := now.Add(2 * time.Second)
	if slices.ContainsFunc(t.delayed, func(d delay) bool { return d.id == id && d.due.Before(soon) }) {
		return true
	}
	return slices.ContainsFunc(t.gaps, func(g gapGroup) bool { return g.ids.has(id) })
}

// replayKeys lists the reopened keys.
func (t *tracker) replayKeys() []string { return slices.Sorted(maps.Keys(t.replay)) }

// delays is a heap of rows by the time they are due.
type delays []delay

type delay struct {
	id  int64
	due time.Time
}

func (d delays) Len() int           { return len(d) }
func (d delays) Less(i, j int) bool { return d[i].due.Before(d[j].due) }
func (d delays) Swap(i, j int)      { d[i], d[j] = d[j], d[i] }
func (d *delays) Push(x any)        { *d = append(*d, x.(delay)) }
func (d *delays) Pop() any {
	old := *d
	x := old[len(old)-1]
	*d = old[:len(old)-1]
	return x
}
