package table

import (
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

// schedules returns the conditions Due, Ahead, Short and Scheduled, which are never NULL. Ahead includes rows without a key, since a key
// may be computed. A relay writes the retry time only together with a companion row.
func (s *Store) schedules() state.Conditions {
	c := &s.m.Columns
	sql := state.SQL{Column: s.col, Time: s.micros, Now: s.sql.Now(), Attempts: "0", Due: fmt.Sprintf("coalesce(%s, 0) <= %s", s.micros(c.NextRetryAt), s.sql.Now()),
		Plus: func(micros string, d time.Duration) string { return fmt.Sprint(micros, " + ", d.Microseconds()) }}
	if c.RetryCount != "" {
		sql.Attempts = "coalesce(" + s.col(c.RetryCount) + ", 0)"
	}
	untracked := func(condition string) string {
		if condition == "FALSE" {
			return condition
		}
		if s.hasCompanion {
			condition += " AND NOT EXISTS (SELECT 1 FROM " + s.companion + " c WHERE " + s.sameEvent() + ")"
		}
		return "((" + condition + ") IS TRUE)"
	}
	ahead, short, scheduled := state.Table{Columns: *c, Rule: s.rule, Backdated: s.backdated}.Schedules(sql, s.markedAs(), 0)
	return state.Conditions{Due: sql.Due, Ahead: untracked(ahead), Short: untracked(short), Scheduled: untracked(scheduled)}
}

// distantAfter is how far ahead a row's time must be to compare the bare column, which may be in a zone with daylight saving time.
const distantAfter = 3 * time.Hour

// skipsDistantRows reports whether withoutDistantRows applies. The status must show failures, because a failed row with a later
// time must be listed to hold its key.
func (s *Store) skipsDistantRows() bool {
	kind, rules := s.kind(s.m.Columns.NextRetryAt), s.rules()
	return s.schedules().Scheduled != "FALSE" && !s.sql.Traits().Untyped && (kind == db.KindLocalTime || kind == db.KindInstant) &&
		rules.Failed != "FALSE" && rules.Dead != "FALSE"
}

// withoutDistantRows is a condition that leaves out the new rows that are due much later, in a form that an index can serve.
func (s *Store) withoutDistantRows() string {
	c, rules := &s.m.Columns, s.rules()
	distant := s.timeValue(c.NextRetryAt, fmt.Sprintf("(%s + %d)", s.sql.BoundNow(), distantAfter.Microseconds()))
	return fmt.Sprintf("(%[1]s AND %[2]s IS NULL OR %[1]s AND %[2]s < %[3]s OR %[4]s OR %[5]s OR %[6]s)",
		s.oneOf(c.Status, s.m.Pending), s.col(c.NextRetryAt), distant, rules.Claimed, rules.Failed, rules.Dead)
}

// scheduleIndex implements sqlstore.Indexes.ScheduleIndex.
func (s *Store) scheduleIndex() diagnosis.Text {
	columns := []string{s.m.Columns.Status, s.m.Columns.NextRetryAt}
	serves := func(x db.Index) bool { return !x.Partial && len(x.Columns) > 1 && slices.Equal(x.Columns[:2], columns) }
	if !s.skipsDistantRows() || slices.ContainsFunc(s.Indexes, serves) {
		return nil
	}
	return s.sql.CreateIndex("postrider_due", "", s.Table, []string{s.sql.IndexTerm(s.column(columns[0])), s.sql.IndexTerm(s.column(columns[1]))})
}
