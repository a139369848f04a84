package gate

import (
	"cmp"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event/schedule"
)

// A barrier is a FAILED, DEAD or claimed row that the relay found in the table rather than wrote itself: at startup, at
// a takeover, or because a former owner of the lane marked it late. Its key may have older unsent rows, so blocking the
// key at once would publish the barrier ahead of them. Instead the key stays open, events behind the barrier are
// returned, and the barrier becomes a blocker once everything older is settled. A barrier that is due arrives in its
// place among the key's other events.

// manyBarriers is the number of keys with barriers above which they are blocked without waiting for the end of the
// backlog, because stores report the blocking rows of open keys on every read.
const manyBarriers = 1000

// BlockingRow is a row of the table that blocks the later rows of its key. Its state is Failed, Dead or Sending.
type BlockingRow struct {
	Row     RowID
	Key     string
	State   State
	Created time.Time // It is zero if that is unknown.

	foundIn uint64 // The value of Gate.reads when the row became a barrier.
}

// precedes reports whether an event must wait for this row. A relay fails only a key's first unsent event, so a scheduled one that
// is still new came due after it. Other software fails them in any order, which only the row's creation time can show.
func (r BlockingRow) precedes(e *Event) bool {
	older := CompareRows(r.Row, e.Row) < 0
	if e.Due.IsZero() {
		return older
	}
	return r.Created.IsZero() || !schedule.Precedes(e.Due, !older, r.Created)
}

func (r BlockingRow) blocker() blocker {
	if r.State == Dead {
		return blocker{row: r.Row, reason: awaitingOperator}
	}
	return blocker{row: r.Row, reason: awaitingRetry, claimed: r.State == Sending}
}

// AddBarriers records blocking rows found in the table, so that neither a restart nor a takeover lets their successors
// pass. A row whose id does not give its position blocks its key at once.
func (g *Gate) AddBarriers(rows []BlockingRow) {
	var unordered []BlockingRow
	g.mu.Lock()
	for _, r := range rows {
		if g.isInFlight(r.Row) {
			continue
		}
		if k := g.keys[r.Key]; k != nil && k.find(r.Row) >= 0 {
			k.blockers[k.find(r.Row)].claimed = r.State == Sending
			continue
		}
		if g.opts.OpaqueRows || !numeric(r.Row) {
			unordered = append(unordered, r)
		} else if i, known := g.findBarrier(r.Key, r.Row); known {
			r.Created, r.foundIn = cmp.Or(r.Created, g.barriers[r.Key][i].Created), g.barriers[r.Key][i].foundIn
			g.barriers[r.Key][i] = r
		} else {
			r.foundIn = g.reads
			g.barriers[r.Key] = slices.Insert(g.barriers[r.Key], i, r)
		}
	}
	g.mu.Unlock()
	g.blockAndVerify(unordered)
}

// HasUnknownRetry reports whether evs has a retried or reclaimed event that is neither a barrier nor a blocker.
func (g *Gate) HasUnknownRetry(evs []*Event) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.ContainsFunc(evs, func(e *Event) bool {
		if e.State == New || e.Claimed || e.Key == nil {
			return false
		}
		_, known := g.findBarrier(*e.Key, e.Row)
		k := g.keys[*e.Key]
		return !known && (k == nil || k.find(e.Row) < 0)
	})
}

// ApplyBarriers flags the events that are behind a barrier, and blocks the keys that have reached theirs. Call it
// before Admit. exhausted means that the store has no further due events. It reports whether another read should follow
// at once, because it has blocked a key or needs that read to decide.
func (g *Gate) ApplyBarriers(evs []*Event, exhausted bool) bool {
	waitedFor, idle, undecided := g.reachedBarriers(evs, exhausted)
	g.blockAndVerify(waitedFor) // Events wait behind these, so they are checked before the next read.
	g.blockIdle(idle)
	return len(waitedFor)+len(idle) > 0 || undecided
}

// blockAndVerify turns rows into blockers and has them checked, since they may have been settled after they were read.
func (g *Gate) blockAndVerify(rows []BlockingRow) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, r := range rows {
		k := g.key(r.Key)
		if g.isInFlight(r.Row) || k.find(r.Row) >= 0 {
			continue // Its outcome is on the way, or it already blocks.
		}
		g.undoReopen(r.Key, k)
		g.addBlocker(r.Key, r.blocker())
		g.unverified[r.Row] = struct{}{}
	}
}

// blockIdle turns rows into blockers, oldest first. No event waits behind them, so the periodic check is enough.
func (g *Gate) blockIdle(rows []BlockingRow) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, r := range rows {
		g.addBlocker(r.Key, r.blocker())
	}
}

// reachedBarriers sets Event.Behind, and removes and returns the barriers that have nothing older left to wait for.
func (g *Gate) reachedBarriers(evs []*Event, exhausted bool) (waitedFor, idle []BlockingRow, undecided bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.barriers) == 0 {
		return nil, nil, false
	}
	var newest RowID
	retrying := map[string]bool{}        // Keys with a failed event in flight.
	unread := map[string][]BlockingRow{} // For each key of evs, its barriers from the first that is not in flight.
	for _, e := range evs {
		if e.State == New {
			newest = e.Row
		}
		if e.Key == nil || g.barriers[*e.Key] == nil {
			continue
		}
		bs, seen := unread[*e.Key]
		if !seen {
			bs = g.barriers[*e.Key]
		}
		for len(bs) > 0 && (g.isInFlight(bs[0].Row) || bs[0].Row == e.Row) {
			retrying[*e.Key] = retrying[*e.Key] || bs[0].State != Sending
			bs = bs[1:]
		}
		unread[*e.Key] = bs
		e.Behind = len(bs) > 0 && bs[0].precedes(e)
		if e.Behind && !seen && g.keys[*e.Key] == nil {
			waitedFor = append(waitedFor, bs[0])
		}
		// A retry may well fail again, so new events wait for its outcome.
		if _, isBarrier := g.findBarrier(*e.Key, e.Row); retrying[*e.Key] && !isBarrier {
			e.Behind = true
		}
	}
	if exhausted || len(g.barriers) > manyBarriers && newest != "" {
		for key, bs := range g.barriers {
			_, seen := unread[key]
			switch reached := !seen && g.isIdle(key) && (exhausted || CompareRows(bs[0].Row, newest) < 0); {
			case reached && bs[0].foundIn == g.reads:
				// It was found after this read began, so the read may have missed it together with older rows of its key.
				undecided = true
			case reached:
				idle = append(idle, bs[0])
			}
		}
	}
	for _, r := range slices.Concat(waitedFor, idle) {
		g.removeBarrier(r.Key, r.Row)
	}
	return waitedFor, idle, undecided
}

// AwaitsClaim reports whether a key waits for another relay's claim, or has yet to reach a barrier that may be one.
func (g *Gate) AwaitsClaim() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for key := range g.barriers {
		if g.isIdle(key) {
			return true
		}
	}
	for _, k := range g.keys {
		if len(k.blockers) > 0 && k.blockers[0].claimed {
			return true
		}
	}
	return false
}

// findBarrier finds a row among its key's barriers. The caller holds the lock, as for the methods below.
func (g *Gate) findBarrier(key string, row RowID) (int, bool) {
	compare := func(r BlockingRow, row RowID) int { return CompareRows(r.Row, row) }
	return slices.BinarySearchFunc(g.barriers[key], row, compare)
}

// isIdle is false for a key that the store holds back, since rows older than its barrier may be waiting there.
func (g *Gate) isIdle(key string) bool {
	return g.keys[key] == nil && (g.opts.HeldByStore == nil || !g.opts.HeldByStore(key))
}

func (g *Gate) removeBarrier(key string, row RowID) {
	i, found := g.findBarrier(key, row)
	switch bs := g.barriers[key]; {
	case !found:
	case len(bs) == 1:
		delete(g.barriers, key)
	case i == 0: // The usual case needs no copying.
		g.barriers[key] = bs[1:]
	default:
		g.barriers[key] = slices.Delete(bs, i, i+1)
	}
}

// appendBarriers adds barriers to the rows to be checked against the table, up to limit rows in all.
func (g *Gate) appendBarriers(rows []RowID, limit int) []RowID {
	for key, bs := range g.barriers {
		k := g.keys[key]
		for _, r := range bs {
			if len(rows) >= limit {
				return rows
			}
			if !g.isInFlight(r.Row) && (k == nil || k.find(r.Row) < 0) {
				rows = append(rows, r.Row)
			}
		}
	}
	return rows
}

// liftBarriers removes barriers that no longer block. Their keys are reread, since such a row may be NEW now.
func (g *Gate) liftBarriers(resolved map[RowID]bool) {
	for key, bs := range g.barriers {
		lifted := func(r BlockingRow) bool { return resolved[r.Row] }
		i := slices.IndexFunc(bs, lifted)
		if i < 0 {
			continue
		}
		g.reread(key, bs[i].Row)
		if g.barriers[key] = slices.DeleteFunc(bs, lifted); len(g.barriers[key]) == 0 {
			delete(g.barriers, key)
		}
	}
}
