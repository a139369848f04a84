package backlog

// compactFrom is the fewest deliveries that are worth a compaction.
const compactFrom = 256

// tracker keeps deliveries in the order in which they were read, from the oldest unfinished one on.
type tracker struct {
	deliveries []*Delivery
	next       int64 // Everything below this offset is finished.
	garbage    int   // Deliveries that have finished behind the oldest since the last compaction.

	stale  int   // Deliveries at the front that were read before the last rewind.
	resume int64 // Where reading has resumed. Stale deliveries do not move next beyond it.
}

// Offset returns the offset that may be committed, or -1 if it is not known yet.
func (t *tracker) Offset() int64 { return t.next }

// StartAt records where reading begins.
func (t *tracker) StartAt(offset int64) { t.next = offset }

// SkipTo records that there are no more records below an offset.
func (t *tracker) SkipTo(offset int64) {
	if offset > t.Expected() {
		t.add(&Delivery{offset: offset - 1, finished: true})
		t.settle()
	}
}

// Expected returns the lowest offset that the next record can have.
func (t *tracker) Expected() int64 {
	switch len(t.deliveries) {
	case 0:
		return t.next
	case t.stale:
		return t.resume
	}
	return t.deliveries[len(t.deliveries)-1].offset + 1
}

// Rewind records that reading resumes at an earlier offset. Deliveries that were already read are still handled.
func (t *tracker) Rewind(to int64) {
	if t.stale > 0 {
		to = min(to, t.resume)
	}
	t.next, t.resume, t.stale = min(t.next, to), to, len(t.deliveries)
}

func (t *tracker) add(it *Delivery) {
	if t.deliveries = append(t.deliveries, it); t.next < 0 {
		t.next = it.offset
	}
}

// settle forgets the finished deliveries at the front, and returns how many bytes that frees.
func (t *tracker) settle() (freed int) {
	for len(t.deliveries) > 0 && t.deliveries[0].finished {
		if t.next = t.deliveries[0].offset + 1; t.stale > 0 {
			t.stale--
			t.next = min(t.next, t.resume)
		}
		t.garbage = max(0, t.garbage-1)
		freed += t.deliveries[0].cost
		t.deliveries[0], t.deliveries = nil, t.deliveries[1:]
	}
	return freed
}

// compact forgets finished deliveries behind an unfinished one, and returns how many bytes that frees. Otherwise one waiting event
// would fill the buffer with them. The last of each sequence stays, since it gives the offset.
func (t *tracker) compact() (freed int) {
	if t.stale > 0 || t.garbage < compactFrom || t.garbage < len(t.deliveries)/8 {
		return 0
	}
	kept := make([]*Delivery, 0, len(t.deliveries)/2)
	for i, it := range t.deliveries {
		if it.finished && i+1 < len(t.deliveries) && t.deliveries[i+1].finished {
			freed += it.cost
		} else {
			kept = append(kept, it)
		}
	}
	t.deliveries, t.garbage = kept, 0
	return freed
}
