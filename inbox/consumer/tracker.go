package consumer

// tracker keeps the items of a partition in the order of their offsets and knows how far everything is
// done: the only offset that may be committed is that of the oldest unfinished one.
type tracker struct {
	items []*item
	head  int // items before it are done and gone
	next  int64

	finished int // items that were finished behind the oldest since the last compaction

	stale  int   // items at the front that were read before the last rewind
	resume int64 // where reading resumed; stale items do not move next beyond it
}

// add notes an item that is about to be handled. Offsets grow, except after a rewind.
func (t *tracker) add(it *item) {
	t.items = append(t.items, it)
	if t.next < 0 {
		t.next = it.offset
	}
}

// settle forgets what is done at the front and returns how many bytes that frees.
func (t *tracker) settle() (freed int) {
	for t.head < len(t.items) && t.items[t.head].done {
		it := t.items[t.head]
		t.next = it.offset + 1
		if t.stale > 0 {
			t.stale--
			t.next = min(t.next, t.resume)
		}
		t.finished = max(0, t.finished-1)
		freed += it.cost
		t.items[t.head] = nil
		t.head++
	}
	if t.head > len(t.items)/2 {
		t.items = append(t.items[:0], t.items[t.head:]...)
		t.head = 0
	}
	return freed
}

// compactFrom is the fewest items that are worth a compaction.
const compactFrom = 256

// compact forgets finished items behind an unfinished one, and returns how many bytes that frees. Otherwise one waiting event
// would fill the buffer with them. The last of each run stays, since it gives the offset.
func (t *tracker) compact() (freed int) {
	if t.stale > 0 || t.finished < compactFrom || t.finished < t.open()/8 {
		return 0
	}
	open, kept := t.items[t.head:], make([]*item, 0, t.open()/2)
	for i, it := range open {
		if it.done && i+1 < len(open) && open[i+1].done {
			freed += it.cost
		} else {
			kept = append(kept, it)
		}
	}
	t.items, t.head, t.finished = kept, 0, 0
	return freed
}

// rewind records that reading resumes at an earlier offset. Items that were already read are still handled.
func (t *tracker) rewind(to int64) {
	if t.stale > 0 {
		to = min(to, t.resume)
	}
	t.next, t.resume, t.stale = min(t.next, to), to, t.open()
}

// offset returns where the group would go on, false while nothing was seen.
func (t *tracker) offset() (int64, bool) { return t.next, t.next >= 0 }

// open returns how many items are not forgotten yet.
func (t *tracker) open() int { return len(t.items) - t.head }
