package gate

import "time"

// MaySend reports whether an event may go to the sink: its key is open and it is not Behind, or it is the head of its key (invariant 2).
// A head that awaits an acknowledgement is already with the sink.
func (g *Gate) MaySend(e *Event) bool {
	if e.Key == nil {
		return true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	k := g.keys[*e.Key]
	if !k.blocked {
		return !e.Behind
	}
	return len(k.blockers) > 0 && k.blockers[0].row == e.Row && k.blockers[0].reason != awaitingAck
}

// MayFail reports whether an event may be marked FAILED or DEAD: no earlier event of its key is a blocker or was
// returned. If a later row were FAILED while an earlier one is NEW, a restarted relay would hold the earlier row behind
// the later one.
func (g *Gate) MayFail(e *Event) bool {
	if e.Key == nil {
		return true
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	k := g.keys[*e.Key]
	seq := e.Seq
	if i := k.find(e.Row); i >= 0 {
		seq = k.blockers[i].seq // A head keeps the position of its first read.
	}
	return (len(k.blockers) == 0 || k.blockers[0].seq >= seq) && (k.firstReturned == 0 || k.firstReturned >= seq)
}

// BlockFailed blocks the key of an event that is about to be marked with state, which is Failed or Dead.
func (g *Gate) BlockFailed(e *Event, state State) {
	if state == Dead {
		g.blockBehind(e, blocker{reason: awaitingOperator})
	} else {
		g.blockBehind(e, blocker{reason: awaitingRetry})
	}
}

// BlockLate blocks the key of an event whose result is overdue. The record may yet fail.
func (g *Gate) BlockLate(e *Event) {
	g.blockBehind(e, blocker{reason: awaitingAck})
	g.countLate(e)
}

// BlockReturning blocks the key of an event that will be returned unsent. It is separate from Return because a claimed
// row must first be released in the table, and later events must not pass meanwhile.
func (g *Gate) BlockReturning(e *Event) {
	if e.Key == nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	k := g.keys[*e.Key]
	g.block(k, e.Row)
	if k.firstReturned == 0 || e.Seq < k.firstReturned {
		k.firstReturned = e.Seq
	}
}

// BlockUnavailable blocks the key of an event until its topic responds or the deadline passes. The event must have a
// key.
func (g *Gate) BlockUnavailable(e *Event, topic string, deadline time.Time) {
	g.blockBehind(e, blocker{reason: topicUnavailable, topic: topic, wasFailed: e.State == Failed})
	g.mu.Lock()
	defer g.mu.Unlock()
	g.addWait(topicWait{key: *e.Key, topic: topic, deadline: deadline})
}

func (g *Gate) blockBehind(e *Event, b blocker) {
	if e.Key == nil {
		return
	}
	b.row, b.seq = e.Row, e.Seq
	g.mu.Lock()
	defer g.mu.Unlock()
	g.addBlocker(*e.Key, b)
}

// topicWait is the timer of a topicUnavailable blocker.
type topicWait struct {
	key, topic string
	deadline   time.Time
}

// addWait keeps the earliest deadline up to date, so that a read need not look at every wait. The caller holds the lock.
func (g *Gate) addWait(w topicWait) {
	if len(g.waits) == 0 || w.deadline.Before(g.nextExpiry) {
		g.nextExpiry = w.deadline
	}
	g.waits = append(g.waits, w)
}

// TopicResponded ends the waits for a topic.
func (g *Gate) TopicResponded(topic string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.endWaits(func(w *topicWait) bool { return w.topic == topic })
}

// ExpireWaits ends the waits whose deadline has passed.
func (g *Gate) ExpireWaits(now time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.waits) > 0 && !g.nextExpiry.After(now) {
		g.endWaits(func(w *topicWait) bool { return !w.deadline.After(now) })
	}
}

// endWaits ends the matching waits. The caller holds the lock.
func (g *Gate) endWaits(match func(*topicWait) bool) {
	all := g.waits
	g.waits = all[:0]
	for _, w := range all {
		if !match(&w) {
			g.addWait(w)
			continue
		}
		g.removeBlockers(w.key, func(b *blocker) bool {
			ended := b.reason == topicUnavailable && b.topic == w.topic
			if ended && b.wasFailed {
				b.reason = awaitingRetry
				g.cache.invalidate()
				return false
			}
			return ended
		})
	}
	clear(all[len(g.waits):])
}
