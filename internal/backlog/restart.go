package backlog

import "slices"

// Restart empties the backlog, to read again from an offset. It returns false, and changes nothing, if the backlog already
// holds everything from there on.
//
// An unfinished delivery takes the place of its record when that comes again, so it keeps its failures and its unanswered
// writes. A key that is taken stays so until its run is returned.
func (q *Backlog) Restart(offset int64) bool {
	if q.next == offset && int64(len(q.deliveries)) == q.Unfinished {
		return false
	}
	q.kept = append(slices.DeleteFunc(q.deliveries, func(it *Delivery) bool { return it.finished }), q.kept...)
	for _, k := range slices.Concat(q.ready, q.due, q.delayed) {
		delete(q.keys, k.name)
		q.endWait(k)
	}
	for _, k := range q.keys {
		k.deliveries = nil
	}
	q.tracker, q.ready, q.due, q.delayed, q.Bytes, q.Unfinished = tracker{next: offset}, nil, nil, nil, 0, 0
	q.restarts++
	return true
}

// Push adds the partition's next record, after the kept deliveries whose records have been deleted.
func (q *Backlog) Push(it *Delivery) {
	for len(q.kept) > 0 && q.kept[0].offset <= it.offset {
		old := q.kept[0]
		if q.kept[0], q.kept = nil, q.kept[1:]; old.offset == it.offset {
			it = old
		} else {
			q.push(old)
		}
	}
	q.push(it)
}

// reopen takes back what a run from before a restart has finished, because that may be among what was lost.
func (r Run) reopen() {
	for _, it := range r.Deliveries {
		if it.Done {
			it.Done, it.State, it.Failure = false, nil, nil
		}
	}
}
