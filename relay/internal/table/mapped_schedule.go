package table

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/db"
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

// distantAfter is how far ahead a row's time must be to compare the bare column, which may be in a zone with daylight saving time.
const distantAfter = 3 * time.Hour

// withoutDistantRows is a condition that leaves out the new rows that are due much later, in a form that an index can serve. It
// is "" unless the status shows failures, because a failed row with a later time must be listed to hold its key.
func (s *Store) withoutDistantRows() string {
	c, rules := &s.m.Columns, s.rules()
	if kind := s.kind(c.NextRetryAt); s.sql.Traits().Untyped || kind != db.KindLocalTime && kind != db.KindInstant || rules.Failed == "FALSE" || rules.Dead == "FALSE" {
		return ""
	}
	distant := s.timeValue(c.NextRetryAt, fmt.Sprintf("(%s + %d)", s.sql.BoundNow(), distantAfter.Microseconds()))
	return fmt.Sprintf("(%[1]s AND %[2]s IS NULL OR %[1]s AND %[2]s < %[3]s OR %[4]s OR %[5]s OR %[6]s)",
		s.oneOf(c.Status, s.m.Pending), s.col(c.NextRetryAt), distant, rules.Claimed, rules.Failed, rules.Dead)
}

// scheduleIndex implements sqlstore.Indexes.ScheduleIndex.
func (s *Store) scheduleIndex() string {
	columns := []string{s.m.Columns.Status, s.m.Columns.NextRetryAt}
	serves := func(x db.Index) bool { return !x.Partial && len(x.Columns) > 1 && slices.Equal(x.Columns[:2], columns) }
	if s.scheduled() == "FALSE" || s.withoutDistantRows() == "" || slices.ContainsFunc(s.Indexes, serves) {
		return ""
	}
	return s.sql.CreateIndex("postrider_due", "", s.Table, []string{s.sql.IndexTerm(s.column(columns[0])), s.sql.IndexTerm(s.column(columns[1]))})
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
