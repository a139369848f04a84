// Package backlog decides which records of one partition may run now, and which offset may be committed. It is a state
// machine that does no I/O, starts no goroutine and reads no clock.
//
// Each key has its own queue, which is in one of three states: ready, delayed until its first delivery is due, or taken by a
// worker. A worker takes a run of deliveries from the front, marks what it has finished, and returns the run.
//
// # Invariants
//
//  1. At most one worker has a key, and a key's deliveries leave only from the front. So they finish in offset order.
//  2. No delivery is taken before it is due. Meanwhile it holds back its own key and no other.
//  3. A solo delivery is never taken together with another delivery.
//  4. The offset to commit is never above an unfinished delivery (tracker.go).
//  5. Keys that have come due take turns with the others, so that neither kind starves.
//
// The caller serializes all calls on a Backlog. A worker changes the deliveries that it has taken without that lock.
package backlog

import (
	"container/heap"
	"strconv"
	"time"
)

// Backlog holds the unfinished records of one partition.
type Backlog struct {
	tracker
	Bytes      int   // The memory that the deliveries take.
	Unfinished int64 // The number of deliveries in the keys' queues.
	Finished   int64 // The number of deliveries that have left them.

	FailingBytes     int // The part of Bytes that is in failed deliveries at the front of their keys.
	keylessUnordered bool
	keys             map[string]*key
	ready, due       []*key // The second holds those that were delayed.
	dueIsNext        bool
	delayed          byDue
	waits            map[*key]wait
	kept             []*Delivery // Unfinished deliveries from before a restart, in offset order.
	restarts         int
}

type key struct {
	name       string
	deliveries []*Delivery
}

// Run is a sequence of deliveries from the front of one key's queue.
type Run struct {
	Deliveries []*Delivery
	key        *key
	restarts   int
}

// New returns an empty backlog. Records without a key count as one key, unless keylessUnordered is set.
func New(keylessUnordered bool) *Backlog {
	return &Backlog{tracker: tracker{next: -1}, keylessUnordered: keylessUnordered, keys: map[string]*key{}, waits: map[*key]wait{}}
}

func (q *Backlog) push(it *Delivery) {
	q.add(it)
	q.Bytes += it.cost
	q.Unfinished++
	if it.Record.Attrs.IsControl() { // A transaction marker needs no work, but the offset must pass it.
		q.finish(it)
		return
	}
	name := string(it.Record.Key)
	if it.Record.Key == nil && q.keylessUnordered {
		name = "\x00" + strconv.FormatInt(it.offset, 10) // A collision with a real key would only order the two.
	}
	if k := q.keys[name]; k != nil {
		k.deliveries = append(k.deliveries, it)
		return
	}
	q.keys[name] = &key{name, []*Delivery{it}}
	q.trackWait(q.keys[name], true)
	q.schedule(q.keys[name])
}

// Advance makes the keys ready that have come due. It returns when the next one will, or zero.
func (q *Backlog) Advance(now time.Time) time.Time {
	for len(q.delayed) > 0 {
		if due := q.delayed[0].deliveries[0].Due; due.After(now) {
			return due
		}
		q.due = append(q.due, heap.Pop(&q.delayed).(*key))
	}
	return time.Time{}
}

// Ready returns the number of keys that can be taken.
func (q *Backlog) Ready() int { return len(q.ready) + len(q.due) }

// Take returns up to maxItems deliveries of up to maxKeys keys. If the next delivery is solo, it returns only that one, or none
// if the caller is adding to a batch.
func (q *Backlog) Take(maxItems, maxKeys int, adding bool) (runs []Run) {
	line := &q.ready
	if len(q.due) > 0 && (q.dueIsNext || len(q.ready) == 0) {
		line = &q.due
	}
	for maxItems > 0 && len(runs) < maxKeys && len(*line) > 0 {
		k, n := (*line)[0], 1
		if k.deliveries[0].Solo {
			if adding || len(runs) > 0 {
				break
			}
			maxItems = 1
		}
		for n < min(len(k.deliveries), maxItems) && !k.deliveries[n].Solo && k.deliveries[n].Due.IsZero() {
			n++
		}
		if _, retried := q.waits[k]; !retried {
			q.waits[k] = wait{}
		}
		(*line)[0], q.dueIsNext = nil, line == &q.ready
		*line, runs, maxItems = (*line)[1:], append(runs, Run{k.deliveries[:n:n], k, q.restarts}), maxItems-n
	}
	return runs
}

// Return gives a run's key back, without the deliveries at its front that are done.
func (q *Backlog) Return(r Run) {
	if r.restarts != q.restarts {
		r.reopen()
	}
	k, advanced := r.key, r.Deliveries[0].Done
	for len(k.deliveries) > 0 && k.deliveries[0].Done {
		q.finish(k.deliveries[0])
		k.deliveries = k.deliveries[1:]
	}
	q.trackWait(k, advanced)
	q.schedule(k)
}

func (q *Backlog) schedule(k *key) {
	switch {
	case len(k.deliveries) == 0:
		delete(q.keys, k.name)
	case k.deliveries[0].Due.IsZero():
		q.ready = append(q.ready, k)
	default:
		heap.Push(&q.delayed, k)
	}
}

func (q *Backlog) finish(it *Delivery) {
	q.Unfinished--
	q.Finished++
	q.garbage++
	q.Bytes -= it.cost - finishedCost
	it.finished, it.cost, it.Record, it.State, it.Failure = true, finishedCost, nil, nil, nil
	q.Bytes -= q.settle() + q.compact()
}

// byDue is a heap of keys, ordered by the due time of their first deliveries.
type byDue []*key

func (h byDue) Len() int           { return len(h) }
func (h byDue) Less(i, j int) bool { return h[i].deliveries[0].Due.Before(h[j].deliveries[0].Due) }
func (h byDue) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *byDue) Push(k any)        { *h = append(*h, k.(*key)) }

func (h *byDue) Pop() (k any) {
	last := len(*h) - 1
	k, (*h)[last], *h = (*h)[last], nil, (*h)[:last]
	return k
}
