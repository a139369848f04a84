package gate

// KeyRow names a key and one of its rows.
type KeyRow struct {
	Key string
	Row RowID
}

// Snapshot is what the store must know for one read.
type Snapshot struct {
	// Skip lists the rows that must not be returned.
	Skip []RowID
	// Blocked lists the blocked keys with their heads. Snapshots with the same Version share it, so it is read-only.
	Blocked []KeyRow
	Version uint64
	// Reopened lists the keys that have reopened, each with the row from which to reread it.
	Reopened []KeyRow
}

// snapshotCache saves a pass over all keys on reads between which no blocked key changed.
type snapshotCache struct {
	version uint64
	blocked []KeyRow // It is nil when the cache is invalid.
	waiting []RowID  // Heads that wait only in memory. They look due in the table, so reads must skip them.
}

func (c *snapshotCache) invalidate() { c.blocked = nil }

// Snapshot prepares a read. It reports each reopened key once, so a read that fails must call Restore. A read of heads
// only cannot reread keys, and leaves them for a later snapshot.
func (g *Gate) Snapshot(headsOnly bool) Snapshot {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.reads++
	if g.cache.blocked == nil {
		g.fillCache()
	}
	s := Snapshot{Blocked: g.cache.blocked, Version: g.cache.version}
	s.Skip = make([]RowID, 0, len(g.inFlight)+len(g.cache.waiting))
	for row := range g.inFlight {
		s.Skip = append(s.Skip, row)
	}
	for _, row := range g.cache.waiting {
		if !g.isInFlight(row) {
			s.Skip = append(s.Skip, row)
		}
	}
	if headsOnly {
		return s
	}
	for _, key := range g.reopened {
		k := g.keys[key]
		s.Reopened = append(s.Reopened, KeyRow{key, k.rereadFrom})
		k.reopened = false
		g.forgetIfIdle(key, k)
	}
	g.reopened = nil
	return s
}

// fillCache lists the blocked keys. The caller holds the lock.
func (g *Gate) fillCache() {
	c := snapshotCache{version: g.cache.version + 1, blocked: make([]KeyRow, 0, g.blockedKeys)}
	for key, k := range g.keys {
		if !k.blocked {
			continue
		}
		head := k.rereadFrom
		if len(k.blockers) > 0 {
			head = k.blockers[0].row
		}
		c.blocked = append(c.blocked, KeyRow{key, head})
		if len(k.blockers) == 0 || !k.blockers[0].inTable() {
			c.waiting = append(c.waiting, head)
		}
	}
	g.cache = c
}

// isInFlight also reports true for an excluded row. The caller holds the lock.
func (g *Gate) isInFlight(row RowID) bool {
	_, ok := g.inFlight[row]
	return ok
}

// Restore takes back the reopened keys of a snapshot whose read failed.
func (g *Gate) Restore(s Snapshot) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, r := range s.Reopened {
		k := g.key(r.Key)
		if k.blocked || k.reopened {
			k.rereadFrom = olderOf(k.rereadFrom, r.Row)
			continue
		}
		k.reopened, k.rereadFrom = true, r.Row
		g.reopened = append(g.reopened, r.Key)
	}
}

// Reread has the store return events again that it has returned once, but that were never admitted.
func (g *Gate) Reread(evs []*Event) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, e := range evs {
		if e.Key != nil {
			g.reread(*e.Key, e.Row)
		}
	}
}

// reread reports a key as reopened from this row on, as soon as invariant 3 allows. The caller holds the lock.
func (g *Gate) reread(key string, row RowID) {
	k := g.key(key)
	g.undoReopen(key, k)
	g.block(k, row)
	g.tryReopen(key, k)
}

// Admit puts the events of a read in flight. Each must later be settled or returned.
//
// If a key was blocked and reopened since the snapshot, its events here would overtake the ones that were returned
// meanwhile. The key is therefore blocked again until these have been returned too (invariant 4).
func (g *Gate) Admit(evs []*Event) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(evs) == 0 && len(g.inFlight) == 0 && len(g.keys) == 0 {
		// Maps never shrink, so drop the ones that a backlog has grown.
		g.inFlight, g.keys = map[RowID]*Event{}, map[string]*keyState{}
	}
	for _, e := range evs {
		g.inFlight[e.Row] = e
		if g.opts.Lanes > 0 {
			g.lanes.inFlight[e.Lane]++
		}
		if e.Key == nil {
			continue
		}
		k := g.key(*e.Key)
		k.inFlight++
		// A retry may well fail again, so new events wait for its outcome. Opaque rows have no barriers to ensure that.
		if e.State == Failed {
			k.lastRetry = e.Row
		} else if retry := g.inFlight[k.lastRetry]; retry != nil && retry != e && e.State == New {
			e.Behind = true
		}
		g.undoReopen(*e.Key, k)
	}
}

// EachInFlight calls f for every event in flight. f runs under the lock and must not call the Gate.
func (g *Gate) EachInFlight(f func(*Event)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, e := range g.inFlight {
		if e != nil {
			f(e)
		}
	}
}

// NeedsCheck reports whether some blocker should be checked against the table before the next read.
func (g *Gate) NeedsCheck() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.unverified) > 0
}

// RowsToCheck lists blocking rows that an operator or another relay may have resolved. It returns all unverified rows,
// and then others up to a total of limit.
func (g *Gate) RowsToCheck(limit int) []RowID {
	g.mu.Lock()
	defer g.mu.Unlock()
	var rows []RowID
	for row := range g.unverified {
		rows = append(rows, row)
	}
	for _, k := range g.keys {
		for i := range k.blockers {
			if len(rows) >= limit {
				return rows
			}
			b := &k.blockers[i]
			if _, listed := g.unverified[b.row]; !listed && !g.isInFlight(b.row) && b.inTable() {
				rows = append(rows, b.row)
			}
		}
	}
	return g.appendBarriers(rows, limit)
}

// Checked takes the table's answer for RowsToCheck, and removes the blockers and barriers that no longer block.
func (g *Gate) Checked(rows, stillBlocking []RowID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	resolved := make(map[RowID]bool, len(rows))
	for _, row := range rows {
		resolved[row] = true
		delete(g.unverified, row)
	}
	for _, row := range stillBlocking {
		delete(resolved, row)
	}
	if len(resolved) == 0 {
		return
	}
	g.liftBarriers(resolved)
	for key := range g.keys {
		g.removeBlockers(key, func(b *blocker) bool { return resolved[b.row] && !g.isInFlight(b.row) && b.inTable() })
	}
}
