package scan

import (
	"cmp"
	"math"
	"slices"

	"github.com/postrider/postrider/relay/internal/db/schedule"
)

func (r *row) scheduled() bool {
	return !r.event.NotBefore.IsZero() && !r.event.NotBefore.Equal(schedule.InPlace)
}

func anyScheduled(rows []row) bool {
	return slices.ContainsFunc(rows, func(r row) bool { return r.scheduled() })
}

// order sorts the rows that were read as they must be sent, and drops those that an unread row might precede. It reports
// whether there are more.
//
// Scheduled rows are in the order of their due times, all others in the order of their ids. schedule.Precedes merges the two.
func (r *read) order() (more bool) {
	var timed []row
	others := slices.DeleteFunc(r.rows, func(next row) bool {
		if next.scheduled() {
			timed = append(timed, next)
		}
		return next.scheduled() || next.number > r.horizon
	})
	slices.SortFunc(others, byNumber)
	// Two parts return the same row if an operator has changed a head's key.
	r.rows = slices.CompactFunc(others, func(a, b row) bool { return a.number == b.number })
	if more = r.horizon < math.MaxUint64 || r.moreScheduled; len(timed) == 0 && !r.moreScheduled {
		return more
	}
	slices.SortFunc(timed, func(a, b row) int { return cmp.Or(a.event.NotBefore.Compare(b.event.NotBefore), byNumber(a, b)) })
	others, r.rows = r.rows, nil
	for len(timed) > 0 && len(others) > 0 {
		next := &others
		if schedule.Precedes(timed[0].event.NotBefore, timed[0].number < others[0].number, others[0].event.CreatedAt) {
			next = &timed
		}
		r.rows, *next = append(r.rows, (*next)[0]), (*next)[1:]
	}
	if r.horizon == math.MaxUint64 {
		r.rows = append(r.rows, timed...)
	}
	if !r.moreScheduled {
		r.rows = append(r.rows, others...)
	}
	return more
}
