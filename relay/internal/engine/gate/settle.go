package gate

// Settle ends the flight of an event whose row now has the given state. A blocker that is Sent stops blocking, and so
// does a Dead one with SkipDead. A Failed one blocks until its retry is settled.
func (g *Gate) Settle(e *Event, state State) {
	if state == New {
		g.Return(e)
		return
	}
	if e.State == Sending && !e.Claimed {
		g.reclaimed.Add(1)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.inFlight, e.Row)
	g.release(e, func(k *keyState) {
		if state == Sent || state == Dead && g.opts.SkipDead {
			k.remove(func(b *blocker) bool { return b.row == e.Row })
		}
	})
}

// SettleLost ends the flight of an event whose mark did not apply, because its row had changed. A blocker stays one
// until the table has been checked: the change may be our own mark, from an attempt whose response was lost.
func (g *Gate) SettleLost(e *Event, state State) {
	if state == New || state == Dead && g.opts.SkipDead {
		g.Settle(e, state)
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.inFlight, e.Row)
	g.release(e, func(k *keyState) {
		if i := k.find(e.Row); i >= 0 {
			k.blockers[i].reason = awaitingRetry
			g.unverified[e.Row] = struct{}{}
		}
	})
}

// SettleUnmarked ends the flight of an acknowledged event whose mark the table rejected. Its key and lane carry on,
// since the record is in Kafka, but the row stays excluded from reads until Include.
func (g *Gate) SettleUnmarked(e *Event) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.release(e, func(k *keyState) { k.remove(func(b *blocker) bool { return b.row == e.Row }) })
}

// Return ends the flight of an event that was not sent. Its row is read again when its key reopens.
func (g *Gate) Return(e *Event) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.inFlight, e.Row)
	defer g.leaveLane(e)
	if e.Key == nil {
		return
	}
	k := g.keys[*e.Key]
	k.inFlight--
	k.remove(func(b *blocker) bool {
		// A released claim leaves the row NEW, whatever it was before.
		return b.row == e.Row && (b.reason == awaitingAck || e.Claimed && b.reason != topicUnavailable)
	})
	g.block(k, e.Row)
	g.tryReopen(*e.Key, k)
}

// release takes a settled event off its key and lane, and applies update if the key is blocked. The caller holds the
// lock.
func (g *Gate) release(e *Event, update func(*keyState)) {
	defer g.leaveLane(e)
	if e.Key == nil {
		return
	}
	k := g.keys[*e.Key]
	k.inFlight--
	g.removeBarrier(*e.Key, e.Row)
	if k.blocked {
		update(k)
		g.cache.invalidate()
	}
	g.tryReopen(*e.Key, k)
}

// Exclude keeps a row from being read while its mark is retried, even if another relay published it.
func (g *Gate) Exclude(row RowID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inFlight[row] = nil
}

// Include lets a row be read again after Exclude or SettleUnmarked.
func (g *Gate) Include(row RowID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.inFlight, row)
}

// TakeReclaimed counts the rows settled since the last call that were read with another relay's expired claim.
func (g *Gate) TakeReclaimed() int { return int(g.reclaimed.Swap(0)) }
