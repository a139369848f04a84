// Package gate keeps the events of each key in order. It is a state machine over row ids and keys, and does no I/O.
//
// An event is in flight from the read that returns it (read.go) until its outcome is in the table or it is returned
// unsent (settle.go). An event that fails, dies or has no acknowledgement in time becomes a blocker of its key
// (send.go). The key's later events would overtake it in Kafka, so they are returned unsent and the store stops reading
// them. Other keys carry on. When the last blocker is gone and nothing of the key is in flight, the key reopens and
// the store rereads its rows.
//
// A barrier is a row that another relay, or an earlier run, left failed or dead (barriers.go). The relay looks blockers up
// in the table now and then, and so learns that an operator has retried or discarded one. Lane changes are in lanes.go.
//
// # Invariants
//
//  1. A key is blocked from the moment that one of its events fails or is returned unsent.
//  2. Of a blocked key only the head, its oldest blocker, may be sent.
//  3. A key reopens only when it has no blocker and no event in flight. Otherwise an event still queued between the
//     reader and the sender would overtake the ones that were returned.
//  4. A key that reopened is reported to the store with the oldest row to reread. Until a read has carried that
//     report, any event of the key that arrives blocks it again.
//
// # Goroutines
//
// The package starts none. One reader, the senders, the settlers and the lane owner call a Gate concurrently. One mutex
// guards all of its state, because invariant 3 ties the rows in flight to the blockers and the reopened keys.
package gate

import (
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// State is the status of a row. The values must stay those of event.State, which is converted to it.
type State string

// The states of a row.
const (
	New     State = "NEW"
	Sending State = "SENDING"
	Sent    State = "SENT"
	Failed  State = "FAILED"
	Dead    State = "DEAD"
)

// Event is what the gate needs to know about one read of a row.
type Event struct {
	Row     RowID
	Key     *string // An event without a key never waits and blocks nothing.
	State   State   // The row's state when it was read.
	ID, Tag string  // They tell events apart if a row id is reused.
	Seq     uint64  // The position in read order, from 1.
	Lane    int32
	Claimed bool      // This relay has claimed the row (claim: rows).
	Due     time.Time // It is set for a scheduled event, which stands at that time and not at its row.
	Behind  bool      // An older row of its key is still to be sent, so it is returned unsent even though the key is open.
}

// Options configures a Gate. The zero value is a gate without lanes on which dead events block their keys.
type Options struct {
	// SkipDead reopens a key once its dead event is marked (on_dead: skip).
	SkipDead bool
	// OpaqueRows says that even numeric row ids do not give the order of a key's rows.
	OpaqueRows bool
	// Lanes is the number of lanes, or 0 in other claim modes. LaneOf is required with lanes.
	Lanes  int32
	LaneOf func(key string, lanes int32) int32
	// HeldByStore, if set, reports whether the store holds a key back. It runs under the lock and must not call the Gate.
	HeldByStore func(key string) bool
	// OnReopen, if set, is called when a key reopens. It runs under the lock and must not call the Gate.
	OnReopen func()
}

// Gate decides which events may be sent and which rows may be read.
type Gate struct {
	opts      Options
	reclaimed atomic.Int64 // Expired claims settled since the last TakeReclaimed.

	mu          sync.Mutex
	inFlight    map[RowID]*Event         // The value is nil for a row that is only excluded from reads.
	keys        map[string]*keyState     // Keys that have an event in flight, are blocked, or are in reopened.
	blockedKeys int                      // The number of blocked entries in keys.
	reopened    []string                 // Keys that have reopened since the last snapshot.
	waits       []topicWait              // Keys that wait for an unavailable topic.
	nextExpiry  time.Time                // No wait ends before this.
	unverified  map[RowID]struct{}       // Blockers whose state must be checked in the table.
	barriers    map[string][]BlockingRow // By key, oldest first.
	reads       uint64                   // The number of snapshots taken.
	cache       snapshotCache
	lanes       laneState
}

// keyState is the state of one key. A key without one is open and idle.
type keyState struct {
	inFlight      int
	blocked       bool
	blockers      []blocker // In read order. The first is the head.
	reopened      bool      // The key is listed in Gate.reopened.
	rereadFrom    RowID     // The oldest row that blocked the key or was returned while it was blocked.
	firstReturned uint64    // The lowest Seq returned while the key was blocked, or 0.
	lastRetry     RowID     // The FAILED row that was read last.
}

// blocker is an event that keeps its key blocked.
type blocker struct {
	row    RowID
	seq    uint64 // It is 0 for a row that was found in the table.
	reason reason

	topic     string // With topicUnavailable: the topic.
	wasFailed bool   // With topicUnavailable: the row is FAILED, so it still blocks when the wait is over.
	claimed   bool   // With awaitingRetry: another relay has claimed the row, which is due when the claim expires.
}

// reason says what a blocker waits for.
type reason int

const (
	awaitingAck      reason = iota // The sink has the record and has not reported a result.
	topicUnavailable               // The event was returned unsent, and its row is unchanged.
	awaitingRetry                  // The row is FAILED. The store returns it when it is due.
	awaitingOperator               // The row is DEAD, and blocks until an operator retries or discards it.
)

// inTable reports whether the row's own state shows that it blocks. Other blockers exist only in memory.
func (b *blocker) inTable() bool { return b.reason == awaitingRetry || b.reason == awaitingOperator }

// NewGate returns a gate with every key open.
func NewGate(opts Options) *Gate {
	return &Gate{
		opts:       opts,
		inFlight:   map[RowID]*Event{},
		keys:       map[string]*keyState{},
		unverified: map[RowID]struct{}{},
		barriers:   map[string][]BlockingRow{},
		lanes:      newLaneState(opts.Lanes),
	}
}

// BlockedKeys counts the blocked keys, and the idle keys that have a barrier.
func (g *Gate) BlockedKeys() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	n := g.blockedKeys
	for key := range g.barriers {
		if g.isIdle(key) {
			n++
		}
	}
	return n
}

// Idle reports whether no row is in flight and no key is about to be reread. FAILED and DEAD rows do not count.
func (g *Gate) Idle() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.inFlight)+len(g.reopened)+len(g.waits)+len(g.unverified) == 0
}

// Dump describes the rows and keys that the gate still tracks, for leak checks. It returns "" if there are none.
func (g *Gate) Dump() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.inFlight)+g.blockedKeys+len(g.reopened)+len(g.waits)+len(g.keys) == 0 {
		return ""
	}
	text := fmt.Sprintf("in flight %d, blocked %d, reopened %d, waits %d",
		len(g.inFlight), g.blockedKeys, len(g.reopened), len(g.waits))
	for key, k := range g.keys {
		text += fmt.Sprintf("; %s: %+v", key, *k)
	}
	return text
}

// The rest of this file holds the transitions of a key. The caller holds the lock.

// key returns the state of a key, and creates it if necessary.
func (g *Gate) key(key string) *keyState {
	k := g.keys[key]
	if k == nil {
		k = &keyState{}
		g.keys[key] = k
	}
	return k
}

// block blocks a key, and makes sure that row is reread when the key reopens.
func (g *Gate) block(k *keyState, row RowID) {
	g.cache.invalidate()
	if k.blocked {
		k.rereadFrom = olderOf(k.rereadFrom, row)
		return
	}
	k.blocked, k.rereadFrom = true, row
	g.blockedKeys++
}

// tryReopen reopens a blocked key if invariant 3 allows it.
func (g *Gate) tryReopen(key string, k *keyState) {
	if k.blocked && k.inFlight == 0 && len(k.blockers) == 0 {
		k.blocked, k.reopened, k.firstReturned = false, true, 0
		g.blockedKeys--
		g.cache.invalidate()
		g.reopened = append(g.reopened, key)
		if g.opts.OnReopen != nil {
			g.opts.OnReopen()
		}
	}
	g.forgetIfIdle(key, k)
}

// undoReopen blocks a key again if it has reopened and the store does not know yet (invariant 4).
func (g *Gate) undoReopen(key string, k *keyState) {
	if k.reopened {
		k.reopened = false
		g.reopened = slices.DeleteFunc(g.reopened, func(other string) bool { return other == key })
		g.block(k, k.rereadFrom)
	}
}

func (g *Gate) forgetIfIdle(key string, k *keyState) {
	if k.inFlight == 0 && !k.blocked && !k.reopened {
		delete(g.keys, key)
	}
}

// addBlocker blocks a key behind b. A row that is already a blocker keeps its position.
//
// A row found in the table goes behind the blockers that await an acknowledgement. Those were sent during an earlier
// assignment of the lane, and may still reach Kafka.
func (g *Gate) addBlocker(key string, b blocker) {
	k := g.key(key)
	g.block(k, b.row)
	if i := k.find(b.row); i >= 0 {
		b.seq = k.blockers[i].seq
		k.blockers[i] = b
		return
	}
	i := len(k.blockers)
	for i > 0 && k.blockers[i-1].seq > b.seq && (b.seq > 0 || k.blockers[i-1].reason != awaitingAck) {
		i--
	}
	k.blockers = slices.Insert(k.blockers, i, b)
}

// removeBlockers removes the matching blockers of a key, and reopens the key if it can.
func (g *Gate) removeBlockers(key string, match func(*blocker) bool) {
	k := g.keys[key]
	if k != nil && k.remove(match) {
		g.cache.invalidate()
		g.tryReopen(key, k)
	}
}

// remove removes the matching blockers and reports whether there were any. match may modify those that it keeps.
func (k *keyState) remove(match func(*blocker) bool) bool {
	n := len(k.blockers)
	kept := k.blockers[:0]
	for i := range k.blockers {
		if b := k.blockers[i]; !match(&b) {
			kept = append(kept, b)
		}
	}
	k.blockers = kept
	return len(kept) < n
}

// find returns the index of a row among the blockers, or -1.
func (k *keyState) find(row RowID) int {
	return slices.IndexFunc(k.blockers, func(b blocker) bool { return b.row == row })
}
