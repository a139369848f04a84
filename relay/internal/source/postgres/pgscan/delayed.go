package pgscan

import (
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event/schedule"
	"github.com/postrider/postrider/relay/internal/source/table/keyhold"
)

// holdAhead takes the rows that are dated ahead out of the batch, with the later rows of their keys. When a hold ends, its row is
// looked up as the head of a reopened key, and the replay brings the others.
func (c *selection) holdAhead(holds *keyhold.Holds) {
	if !slices.ContainsFunc(c.picks, func(r Row) bool { return r.Wait > 0 }) {
		return
	}
	sortPicks(c.picks)
	filter, held := keyhold.Filter{Holds: holds}, map[string]bool{}
	c.picks = slices.DeleteFunc(c.picks, func(r Row) bool {
		switch {
		case filter.Passes(r.Event, r.Wait):
			return false
		case !held[*r.Key]:
			c.setAside, held[*r.Key] = append(c.setAside, r.ID), true
		case r.Due.IsZero():
			c.skipped = append(c.skipped, r)
		}
		return true
	})
	c.more = true
}

// findFirstDue finds the earliest due time among the rows that this Fetch leaves waiting.
func (c *selection) findFirstDue(planned time.Time, results ...[]Row) {
	note := func(due time.Time) {
		if due.After(planned) && (c.firstDue.IsZero() || due.Before(c.firstDue)) {
			c.firstDue = due
		}
	}
	if c.tracker.delayed.Len() > 0 {
		note(c.tracker.delayed[0].due)
	}
	for _, rows := range results {
		for i := range rows {
			if rows[i].Kind == KindScheduled {
				note(c.now.Add(rows[i].Wait))
			}
		}
	}
}

// mayOvertake reports whether a row's own times show that a waiting row has come due during this Fetch. That one keeps its place,
// so this one is left to the next Fetch. A time after the read comes from a wrong clock, and shows nothing.
func (c *selection) mayOvertake(r *Row) bool {
	if c.firstDue.IsZero() || r.Event == nil || r.Wait > 0 {
		return false
	}
	at := schedule.Latest(r.Event.CreatedAt, r.Event.NotBefore)
	return !at.Before(c.firstDue) && !at.After(c.ended)
}
