package schedule

import (
	"cmp"
	"time"
)

// MinPage is how many due scheduled rows a scan asks for at least, so that a small batch size does not change the order.
const MinPage = 64

// Row is a row's key, its position in the table, and its time: when it is due if it is scheduled, and otherwise when it
// was created.
type Row[ID cmp.Ordered] struct {
	Key *string
	ID  ID
	At  time.Time
}

// Queue merges one page of due scheduled rows with the other rows of their keys, for scans that read a table in pages.
//
// Its methods offer rows to a function by their index in the page. If that refuses one because the batch is full, the row
// stays in the queue and the method returns false.
type Queue[ID cmp.Ordered] struct {
	rows  []queued[ID]
	byKey map[string][]int
	left  int
	full  bool
}

type queued[ID cmp.Ordered] struct {
	Row[ID]
	previous *queued[ID] // It is the preceding row of the same key.
	taken    bool
}

// NewQueue takes rows in the order of their due times. full means that more may be due.
func NewQueue[ID cmp.Ordered](rows []Row[ID], full bool) *Queue[ID] {
	q := &Queue[ID]{rows: make([]queued[ID], len(rows)), byKey: map[string][]int{}, left: len(rows), full: full}
	for i, r := range rows {
		if q.rows[i].Row = r; r.Key == nil {
			continue
		}
		if earlier := q.byKey[*r.Key]; len(earlier) > 0 {
			q.rows[i].previous = &q.rows[earlier[len(earlier)-1]]
		}
		q.byKey[*r.Key] = append(q.byKey[*r.Key], i)
	}
	return q
}

// Unfinished reports whether rows are left in the page or beyond it.
func (q *Queue[ID]) Unfinished() bool { return q.left > 0 || q.full }

// OfKey offers the page's rows that precede the next unscheduled row of their key.
func (q *Queue[ID]) OfKey(next Row[ID], take func(int) bool) bool {
	if next.Key == nil {
		return true
	}
	for _, i := range q.byKey[*next.Key] {
		if r := &q.rows[i]; Precedes(r.At, r.ID < next.ID, next.At) && !q.offer(i, take) {
			return false
		}
	}
	return true
}

// Before offers the rows that precede the next unscheduled row of the table, and reports whether that row may follow in this batch.
func (q *Queue[ID]) Before(next Row[ID], take func(int) bool) bool {
	if !q.OfKey(next, take) {
		return false
	}
	if !q.full || len(q.rows) > 0 && !Precedes(q.rows[len(q.rows)-1].At, true, next.At) {
		return true
	}
	// A row beyond the page may precede this one, so the page must make way. Only here does one key's time decide for others.
	// If that leaves most of the page, another read would show little more, and the row goes ahead.
	return q.UpTo(next.ID, next.At, take) && 2*q.left > len(q.rows)
}

// LongDue offers the rows that the scan has left far behind, so that they do not wait for the end of a backlog. upcoming are the
// unscheduled rows that it has just read. All of them must agree, because any one may have a wrong time.
func (q *Queue[ID]) LongDue(rule Rule, upcoming []Row[ID], take func(int) bool) bool {
	if len(upcoming) == 0 {
		return true
	}
	var oldest time.Time
	for _, r := range upcoming {
		if at := r.At.Add(-rule.LongestShort()); !r.At.IsZero() && (oldest.IsZero() || at.Before(oldest)) {
			oldest = at
		}
	}
	return q.UpTo(upcoming[0].ID, oldest, take)
}

// UpTo offers the rows of any key that have at most this id and were due by this time. The zero time is no limit.
func (q *Queue[ID]) UpTo(id ID, due time.Time, take func(int) bool) bool {
	for i := range q.rows {
		r := &q.rows[i]
		if (r.previous == nil || r.previous.taken) && Precedes(r.At, r.ID <= id, due) && !q.offer(i, take) {
			return false
		}
	}
	return true
}

func (q *Queue[ID]) offer(i int, take func(int) bool) bool {
	r := &q.rows[i]
	if !r.taken && take(i) {
		r.taken = true
		q.left--
	}
	return r.taken
}
