package relay

import (
	"cmp"
	"slices"
	"strings"
)

// A barrier is a FAILED, DEAD or claimed row that the relay found in the table rather than wrote itself. Its key may
// have older unsent rows, so closing the key at once would publish the barrier ahead of them. Instead the key stays
// open, events behind the barrier are handed back, and the key closes once everything older is settled. A barrier
// that is due arrives in its place among the key's other events.

// manyBarriers is the number of keys with barriers above which they close without waiting for the end of the
// backlog: stores report the blocking rows of open keys on every read.
const manyBarriers = 1000

// expect records blocking rows found in the table.
func (g *gate) expect(ds []Doubt) {
	var unordered []Doubt
	g.mu.Lock()
	for _, d := range ds {
		if _, busy := g.busy[d.Row]; busy || d.Keyless {
			continue
		}
		if k := g.keys[d.Key]; k != nil && k.find(d.Row) >= 0 {
			k.doubts[k.find(d.Row)].claimed = d.State == StateSending
			continue
		}
		if g.opaqueRows || !numeric(d.Row) {
			unordered = append(unordered, d)
		} else if i, known := g.barrier(d.Key, d.Row); known {
			g.barriers[d.Key][i] = d
		} else {
			g.barriers[d.Key] = slices.Insert(g.barriers[d.Key], i, d)
		}
	}
	g.mu.Unlock()
	g.told(unordered)
}

// unexpected reports whether evs has a retried or reclaimed event that the gate has never heard of.
func (g *gate) unexpected(evs []*Event) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.ContainsFunc(evs, func(e *Event) bool {
		if e.State == StateNew || e.Claim != "" || e.Key == nil {
			return false
		}
		_, known := g.barrier(*e.Key, e.Row)
		k := g.keys[*e.Key]
		return !known && (k == nil || k.find(e.Row) < 0)
	})
}

// applyBarriers flags the events that are behind a barrier and closes the keys that have reached theirs. It runs
// before take. exhausted means that the store has no further due events. It reports whether a key closed.
func (g *gate) applyBarriers(evs []*Event, exhausted bool) bool {
	waitedFor, idle := g.reachedBarriers(evs, exhausted)
	g.told(waitedFor) // checked against the table at once, since events wait
	g.load(idle)
	return len(waitedFor)+len(idle) > 0
}

func (g *gate) reachedBarriers(evs []*Event, exhausted bool) (waitedFor, idle []Doubt) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.barriers) == 0 {
		return nil, nil
	}
	var newest RowID
	retrying := map[string]bool{}  // keys with a failed event in flight
	unread := map[string][]Doubt{} // by key of evs: its barriers from the first that is not in flight
	for _, e := range evs {
		if e.State == StateNew {
			newest = e.Row
		}
		if e.Key == nil || g.barriers[*e.Key] == nil {
			continue
		}
		bs, seen := unread[*e.Key]
		if !seen {
			bs = g.barriers[*e.Key]
		}
		for len(bs) > 0 {
			if _, busy := g.busy[bs[0].Row]; !busy && bs[0].Row != e.Row {
				break
			}
			retrying[*e.Key] = retrying[*e.Key] || bs[0].State != StateSending
			bs = bs[1:]
		}
		unread[*e.Key] = bs
		e.behind = len(bs) > 0 && compareRows(bs[0].Row, e.Row) < 0
		if e.behind && !seen && g.keys[*e.Key] == nil {
			waitedFor = append(waitedFor, bs[0])
		}
		// A retry may well fail again, so new events wait for its outcome.
		if _, isBarrier := g.barrier(*e.Key, e.Row); retrying[*e.Key] && !isBarrier {
			e.behind = true
		}
	}
	if exhausted || len(g.barriers) > manyBarriers && newest != "" {
		for key, bs := range g.barriers {
			if _, seen := unread[key]; !seen && g.keys[key] == nil && (exhausted || compareRows(bs[0].Row, newest) < 0) {
				idle = append(idle, bs[0])
			}
		}
	}
	for _, d := range slices.Concat(waitedFor, idle) {
		g.dropBarrier(d.Key, d.Row)
	}
	return waitedFor, idle
}

// awaitsClaim reports whether a key waits for another relay's claim, or has yet to reach a barrier that may be one.
func (g *gate) awaitsClaim() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for key := range g.barriers {
		if g.keys[key] == nil {
			return true
		}
	}
	for _, k := range g.keys {
		if len(k.doubts) > 0 && k.doubts[0].claimed {
			return true
		}
	}
	return false
}

// barrier finds a row among its key's barriers. The caller holds the lock, as for the methods below.
func (g *gate) barrier(key string, row RowID) (int, bool) {
	return slices.BinarySearchFunc(g.barriers[key], row, func(d Doubt, row RowID) int { return compareRows(d.Row, row) })
}

func (g *gate) dropBarrier(key string, row RowID) {
	i, found := g.barrier(key, row)
	switch bs := g.barriers[key]; {
	case !found:
	case len(bs) == 1:
		delete(g.barriers, key)
	case i == 0: // the usual case, without copying
		g.barriers[key] = bs[1:]
	default:
		g.barriers[key] = slices.Delete(bs, i, i+1)
	}
}

// appendBarriers adds barriers to the rows to be checked against the table, up to n rows in all.
func (g *gate) appendBarriers(rows []RowID, n int) []RowID {
	for key, bs := range g.barriers {
		k := g.keys[key]
		for _, d := range bs {
			if len(rows) >= n {
				return rows
			}
			if _, busy := g.busy[d.Row]; !busy && (k == nil || k.find(d.Row) < 0) {
				rows = append(rows, d.Row)
			}
		}
	}
	return rows
}

// liftBarriers drops barriers that no longer block. Their keys are read again, since such a row may be NEW now.
func (g *gate) liftBarriers(gone map[RowID]bool) {
	for key, bs := range g.barriers {
		lifted := func(d Doubt) bool { return gone[d.Row] }
		i := slices.IndexFunc(bs, lifted)
		if i < 0 {
			continue
		}
		k := g.key(key)
		g.reshut(key, k)
		g.close(k, bs[i].Row)
		g.open(key, k)
		if g.barriers[key] = slices.DeleteFunc(bs, lifted); len(g.barriers[key]) == 0 {
			delete(g.barriers, key)
		}
	}
}

// numeric reports whether a row id is a decimal integer.
func numeric(row RowID) bool { return digits(RowID(strings.TrimPrefix(string(row), "-"))) }

// compareRows orders numeric row ids of any size.
func compareRows(a, b RowID) int {
	negativeA, negativeB := strings.HasPrefix(string(a), "-"), strings.HasPrefix(string(b), "-")
	switch {
	case negativeA && negativeB:
		a, b = b, a
	case negativeA:
		return -1
	case negativeB:
		return 1
	}
	return cmp.Or(cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
}
