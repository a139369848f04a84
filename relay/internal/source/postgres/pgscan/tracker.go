package pgscan

import (
	"cmp"
	"container/heap"
	"maps"
	"math"
	"slices"
	"time"
)

// Beyond these limits the tracker is less exact and reads more rows than necessary, but it loses none.
const (
	defaultMaxGaps  = 200_000 // Each range of missing ids takes 16 bytes.
	maxDelayed      = 100_000 // The sweep finds further delayed rows.
	maxPositionKeys = 32      // A position names at most this many blocked keys.
)

// tracker accounts for every id up to the cursor. Each is settled, or left to the retry index, or in one of the sets
// below. It has no clock and no lock of its own.
type tracker struct {
	cursor     int64
	gaps       []gapGroup          // These ids were missing when the cursor passed, and may appear when a holder ends.
	ready      Spans               // The next Fetch reads these: they may have appeared, were released, or became due.
	rechecking []gapGroup          // These gaps are in ready, and go back to gaps if they are still missing.
	inFlight   map[int64]returned  // Fetch returned these, and they are not settled.
	skipped    map[string]keyRange // These rows were skipped because their key is blocked.
	replay     map[string]keyRange // These were skipped, and their key has reopened.
	delayed    delays              // These rows are due in the future.
	pinned     Spans               // These unindexed blockers and rows that were set aside hold the low watermark down.

	// settled rows may still be listed as busy by a Fetch that began before its caller knew of the mark.
	settled map[int64]returned

	maxGaps     int
	nonPositive bool // See includeNonPositive.
}

// keyRange is a key's rows from an id on. That id may belong to another key, so row is one of this key's at or before
// it, from which the lane's next owner can look up the key.
type keyRange struct{ from, row int64 }

// returned is the state of a row when Fetch returned it.
type returned struct {
	attempts int32
	retry    bool // It was FAILED or scheduled, so a query by time will find it again.
}

func newTracker(cursor int64) *tracker {
	return &tracker{
		cursor: cursor, maxGaps: defaultMaxGaps, inFlight: map[int64]returned{}, skipped: map[string]keyRange{}, replay: map[string]keyRange{},
		settled: map[int64]returned{},
	}
}

// rewound returns a copy that knows only the ids up to cursor. A Fetch in progress continues with the original, and the
// copy adopts its rows when the next Fetch lists them as busy.
func (t *tracker) rewound(cursor int64) *tracker {
	b := newTracker(cursor)
	b.maxGaps, b.inFlight = t.maxGaps, maps.Clone(t.inFlight)
	b.ready, b.pinned = t.ready.upTo(cursor), t.pinned.upTo(cursor)
	for _, groups := range [][]gapGroup{t.gaps, t.rechecking} {
		for _, g := range groups {
			b.addGaps(g.holders, g.ids.upTo(cursor))
		}
	}
	for _, in := range []map[string]keyRange{t.skipped, t.replay} {
		for key, rest := range in {
			b.inherit(key, rest)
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
		t.ready = t.ready.union(Spans{{math.MinInt64, 0}})
	}
}

// requeueReturned makes the rows in flight ready that the caller has given up without settling them.
func (t *tracker) requeueReturned(busy []int64) {
	var back []int64
	for id := range t.inFlight {
		if _, still := slices.BinarySearch(busy, id); !still {
			back = append(back, id)
			delete(t.inFlight, id)
		}
	}
	t.ready = t.ready.union(ofIDs(back).upTo(t.cursor)) // The forward read brings the others.
}

// adopt puts busy rows in flight that an earlier store of the same relay returned. It counts the busy rows in flight:
// fewer than len(t.inFlight) means that the caller has given some up.
func (t *tracker) adopt(busy []int64) (inFlight int) {
	for id := range t.settled {
		if _, still := slices.BinarySearch(busy, id); !still {
			delete(t.settled, id)
		}
	}
	for _, id := range busy {
		if _, known := t.inFlight[id]; known {
			inFlight++
		} else if _, marked := t.settled[id]; !marked {
			t.inFlight[id] = returned{attempts: -1}
			inFlight++
		}
	}
	return inFlight
}

// syncBlocked moves keys between skipped and replay to match the blocked keys, which map to their heads.
func (t *tracker) syncBlocked(blocked map[string]int64, reopened []int64) {
	for key, rest := range t.replay {
		if head, c := blocked[key]; c {
			if head >= rest.from && head <= t.cursor { // The replay would have found it; the retry index may not.
				t.ready = t.ready.union(Spans{{head, head}})
			}
			delete(t.replay, key)
			extend(t.skipped, key, rest)
		}
	}
	for key, rest := range t.skipped {
		if _, c := blocked[key]; !c {
			delete(t.skipped, key)
			extend(t.replay, key, rest)
		}
	}
	// An operator may have reset the head to NEW. The forward read brings heads beyond the cursor.
	t.ready = t.ready.union(ofIDs(reopened).upTo(t.cursor))
}

// skip records a row of a blocked key.
func (t *tracker) skip(key string, id int64) { extend(t.skipped, key, keyRange{id, id}) }

// extend makes a key's range begin no later than s.
func extend(in map[string]keyRange, key string, s keyRange) {
	if first, there := in[key]; !there || s.from < first.from {
		in[key] = s
	}
}

func (t *tracker) dropOtherLanes(set *LaneSet) {
	other := func(key string, _ keyRange) bool { return !set.Has(key) }
	maps.DeleteFunc(t.skipped, other)
	maps.DeleteFunc(t.replay, other)
}

// replayFrom returns the first id that the replay has yet to read.
func (t *tracker) replayFrom() int64 {
	from := successor(t.cursor)
	for _, rest := range t.replay {
		from = min(from, rest.from)
	}
	return from
}

// replayedTo records that the replay has read everything below id, and drops the keys that have caught up.
func (t *tracker) replayedTo(id int64) {
	for key, rest := range t.replay {
		if rest.from = max(rest.from, id); rest.from > t.cursor {
			delete(t.replay, key)
		} else {
			t.replay[key] = rest
		}
	}
}

// recheck makes the gaps ready whose holders have changed.
func (t *tracker) recheck(v *Locks) {
	var found Spans
	t.gaps = slices.DeleteFunc(t.gaps, func(g gapGroup) bool {
		if !g.refresh(v) {
			return false
		}
		found = found.union(g.ids)
		t.rechecking = append(t.rechecking, g)
		return true
	})
	t.ready = t.ready.union(found)
}

// firstUncertain returns the lowest gap that was not just read, although the locks show that it may have been filled.
func (t *tracker) firstUncertain(v *Locks, looked Spans) int64 {
	from := int64(math.MaxInt64)
	for _, groups := range [][]gapGroup{t.gaps, t.rechecking} {
		for i := range groups {
			if left := groups[i].ids.minus(looked); len(left) > 0 && groups[i].changed(v) {
				from = min(from, left[0].Lo)
			}
		}
	}
	return from
}

// resolve records that the ready ids in done were read after the locks. Those in appeared exist, and those in keep stay
// ready. Ids that are still missing become gaps again, unless no holder is left to fill them.
func (t *tracker) resolve(done, appeared, keep Spans) {
	t.ready = t.ready.minus(done).union(keep)
	var open []gapGroup
	for _, g := range t.rechecking {
		t.addGaps(g.holders, g.ids.intersect(done).minus(appeared))
		if g.ids = g.ids.minus(done); len(g.ids) > 0 {
			open = append(open, g)
		}
	}
	t.rechecking = open
}

// addGaps records missing ids that the holders may fill. Without holders, they can never appear.
func (t *tracker) addGaps(holders []string, ids Spans) {
	if len(holders) == 0 || len(ids) == 0 {
		return
	}
	i := slices.IndexFunc(t.gaps, func(g gapGroup) bool { return slices.Equal(g.holders, holders) })
	if i < 0 {
		t.gaps = append(t.gaps, gapGroup{holders: holders})
		i = len(t.gaps) - 1
	}
	g := &t.gaps[i]
	if n := len(g.ids); n > 0 && ids[0].Lo > g.ids[n-1].Hi+1 {
		g.ids = append(g.ids, ids...) // This avoids a copy: a long transaction makes its group large.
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
	t.gaps[0].ids = t.gaps[0].ids.coarsen(len(t.gaps[0].ids) / 2)
}

// delay records a row to read at a later time.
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
func (t *tracker) low() int64 { return max(min(t.lowUnblocked(), t.firstSkipped()), 1) }

func (t *tracker) firstSkipped() int64 {
	low := int64(math.MaxInt64)
	for _, rest := range t.skipped {
		low = min(low, rest.from)
	}
	return low
}

// position returns a low watermark that ignores blocked keys, and one row of each such key below it. Keys beyond
// maxPositionKeys hold the watermark down.
func (t *tracker) position() (low int64, blocked []int64) {
	low = t.lowUnblocked()
	for _, rest := range t.skipped {
		if rest.from < low {
			blocked = append(blocked, rest.row)
		}
	}
	slices.Sort(blocked)
	if len(blocked) > maxPositionKeys {
		low, blocked = blocked[maxPositionKeys], blocked[:maxPositionKeys]
	}
	return max(low, 1), blocked
}

// lowUnblocked is low without the rows of blocked keys.
func (t *tracker) lowUnblocked() int64 {
	low := t.lowVisible()
	for _, g := range t.gaps {
		low = min(low, g.ids[0].Lo)
	}
	return max(min(low, t.ready.firstPositive()), 1)
}

// lowVisible is lowUnblocked without the gaps.
func (t *tracker) lowVisible() int64 {
	low, ready := t.replayFrom(), t.ready
	for _, g := range t.rechecking {
		ready = ready.minus(g.ids)
	}
	low = min(low, ready.firstPositive(), t.pinned.firstPositive())
	for id, row := range t.inFlight {
		if !row.retry {
			low = min(low, id)
		}
	}
	return low
}

// inherit takes over the skipped rows of a key. The forward read brings those beyond the cursor anyway.
func (t *tracker) inherit(key string, rest keyRange) {
	if rest.from <= t.cursor {
		extend(t.skipped, key, rest)
	}
}

// knows reports whether a later Fetch will find a due row without the sweep's help.
func (t *tracker) knows(id int64, key *string, now time.Time) bool {
	if id > t.cursor || t.ready.has(id) || t.pinned.has(id) {
		return true
	}
	if _, busy := t.inFlight[id]; busy {
		return true
	}
	if key != nil {
		for _, in := range []map[string]keyRange{t.skipped, t.replay} {
			if rest, there := in[*key]; there && id >= rest.from {
				return true
			}
		}
	}
	// A row that is delayed until much later does not count, because an operator must have brought it forward.
	soon := now.Add(2 * time.Second)
	if slices.ContainsFunc(t.delayed, func(d delay) bool { return d.id == id && d.due.Before(soon) }) {
		return true
	}
	return slices.ContainsFunc(t.gaps, func(g gapGroup) bool { return g.ids.has(id) })
}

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
