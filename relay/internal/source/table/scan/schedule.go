package scan

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event/schedule"
)

func anyScheduled(rows []row) bool {
	return slices.ContainsFunc(rows, func(r row) bool { return r.scheduled })
}

// order sorts the rows that were read as they must be sent, and drops those that an unread row might precede. It reports
// whether there are more.
//
// Scheduled rows are in the order of their due times, all others in the order of their ids. A schedule.Queue merges the two.
func (r *read) order() (more bool) {
	var timed []row
	others := slices.DeleteFunc(r.rows, func(next row) bool {
		if next.scheduled {
			timed = append(timed, next)
		}
		return next.scheduled || next.number > r.horizon
	})
	slices.SortFunc(others, byNumber)
	// Two parts return the same row if an operator has changed a head's key.
	r.rows = slices.CompactFunc(others, func(a, b row) bool { return a.number == b.number })
	if more = r.horizon < math.MaxUint64 || r.moreScheduled; len(timed) == 0 && !r.moreScheduled {
		return more
	}
	slices.SortFunc(timed, func(a, b row) int { return cmp.Or(a.event.NotBefore.Compare(b.event.NotBefore), byNumber(a, b)) })
	if i := slices.IndexFunc(timed, func(next row) bool { return next.dropped }); i >= 0 {
		timed, r.moreScheduled, more = timed[:i], true, true // The queue may offer any of its rows first, so each needs its payload.
	}
	r.merge(timed, r.rows)
	return more
}

func (r *read) merge(timed, others []row) {
	r.rows = nil
	queue, upcoming := schedule.NewQueue(places(timed), r.moreScheduled), places(others)
	take := func(i int) bool {
		r.rows = append(r.rows, timed[i])
		return true
	}
	queue.LongDue(r.rule, upcoming, take)
	for i, next := range upcoming {
		if !queue.Before(next, take) {
			return
		}
		r.rows = append(r.rows, others[i])
	}
	if r.horizon == math.MaxUint64 {
		queue.UpTo(math.MaxUint64, time.Time{}, take)
	}
}

func places(rows []row) []schedule.Row[uint64] {
	list := make([]schedule.Row[uint64], len(rows))
	for i := range rows {
		e := &rows[i].event
		if list[i] = (schedule.Row[uint64]{Key: e.Key, ID: rows[i].number, At: e.CreatedAt}); rows[i].scheduled {
			list[i].At = e.NotBefore
		}
	}
	return list
}
