package table

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/db/schedule"
	"github.com/postrider/postrider/relay/internal/table/mapping"
	"github.com/postrider/postrider/relay/internal/table/state"
)

// scheduled is the condition that a row stands among its key's rows at its due time. It is never NULL. A relay writes the
// retry time only together with a companion row.
func (s *Store) scheduled() string {
	c := &s.m.Columns
	sql := state.SQL{Column: s.col, Time: s.micros, Attempts: "0",
		Plus: func(micros string, d time.Duration) string { return fmt.Sprint(micros, " + ", d.Microseconds()) }}
	if c.RetryCount != "" {
		sql.Attempts = "coalesce(" + s.col(c.RetryCount) + ", 0)"
	}
	condition := state.Table{Columns: *c, Backdated: s.backdated}.HasSchedule(sql, s.markedAs(), schedule.MinDelay)
	if condition == "FALSE" {
		return condition
	}
	if s.hasCompanion {
		condition += " AND NOT EXISTS (SELECT 1 FROM " + s.companion + " c WHERE " + s.sameEvent() + ")"
	}
	return "((" + condition + ") IS TRUE)"
}

// listedTimes are the times of a listing's entries, in microseconds.
type listedTimes struct {
	created   []int64 // by entry; 0 if it is unknown
	scheduled []listedSchedule
}

type listedSchedule struct {
	entry int
	due   int64
}

func (t *listedTimes) add(due, created []byte) {
	if due != nil {
		t.scheduled = append(t.scheduled, listedSchedule{len(t.created), integer(due)})
	}
	t.created = append(t.created, integer(created))
}

// place moves the scheduled entries to their due times. If the listing was truncated, it drops those that an unlisted row
// might precede.
func (t *listedTimes) place(entries []entry, truncated bool) []entry {
	if len(t.scheduled) == 0 {
		return entries
	}
	moved := make([]bool, len(entries))
	for _, s := range t.scheduled {
		moved[s.entry] = true
	}
	waiting := slices.SortedStableFunc(slices.Values(t.scheduled), func(a, b listedSchedule) int { return cmp.Compare(a.due, b.due) })
	placed := make([]entry, 0, len(entries))
	for i, e := range entries {
		if moved[i] {
			continue
		}
		created := mapping.CreatedAt(time.UnixMicro(t.created[i]))
		for ; len(waiting) > 0 && schedule.Precedes(time.UnixMicro(waiting[0].due), waiting[0].entry < i, created); waiting = waiting[1:] {
			placed = append(placed, entries[waiting[0].entry])
		}
		placed = append(placed, e)
	}
	for i := 0; !truncated && i < len(waiting); i++ {
		placed = append(placed, entries[waiting[i].entry])
	}
	return placed
}
