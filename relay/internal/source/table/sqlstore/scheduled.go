package sqlstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/schedule"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

// StateDue selects, in a filter, the new rows that are not scheduled for later.
const StateDue event.State = "DUE"

// ScheduledNote ends the last_error of a row that was scheduled. Marks write it where they must clear next_retry_at,
// because an index of that column would otherwise fill with sent rows that every poll reads. Other tables keep the time.
const ScheduledNote = "(was scheduled)"

// HasNote is the condition that a last_error ends with ScheduledNote.
func HasNote(lastError string) string { return lastError + " LIKE '%" + ScheduledNote + "'" }

// KeepNote is the last_error that a mark writes: value, with ScheduledNote if the row is scheduled or has the note.
func KeepNote(scheduled, lastError, value string) string {
	return fmt.Sprintf("CASE WHEN (%[1]s OR %[2]s) AND (%[3]s) IS NOT TRUE THEN concat_ws(' ', %[4]s, '%[5]s') ELSE %[4]s END",
		scheduled, HasNote(lastError), HasNote("("+value+")"), value, ScheduledNote)
}

// maxZoneDifference is that between UTC-12 and UTC+14. A due time that lies further before its row's creation is a placeholder,
// such as 1970, for which the row cannot have waited.
const maxZoneDifference = 26 * time.Hour

// KindOfSent returns the kind that a sent row shows. Its delay leaves out updated_at, which may have changed since. retriesMoveTime is
// false if relays never write next_retry_at.
func KindOfSent(rule schedule.Rule, row *event.EventRow, retriesMoveTime bool) schedule.Kind {
	due := row.NextRetryAt
	if sent := cmp.Or(row.SentAt, row.UpdatedAt); due.IsZero() && retriesMoveTime && sent.Before(row.CreatedAt) {
		due = sent // A mark clears a due time that lies before created_at. It was no later than this.
	}
	switch delay := due.Sub(row.CreatedAt); {
	case strings.HasSuffix(row.LastError, ScheduledNote) && (rule.Own || rule.Margin >= 0):
		return schedule.Scheduled
	case retriesMoveTime && row.RetryCount > 0, delay < -maxZoneDifference, rule.Own && delay <= state.ClockJitter:
		return schedule.Ordinary
	case rule.Own:
		return schedule.Scheduled
	}
	return rule.Kind(due, row.CreatedAt)
}

// NotDueStates returns the states of those new events that are not due to which a repair with this filter applies. A broad
// filter must neither send them early nor cancel them.
func NotDueStates(f event.Filter) []event.State {
	byID := len(f.EventIDs) > 0 && (len(f.States) == 0 || slices.Contains(f.States, event.StateNew))
	return slices.DeleteFunc([]event.State{event.StateScheduled, StateAhead}, func(s event.State) bool { return !byID && !slices.Contains(f.States, s) })
}

// NotDue reports whether a row's next_retry_at was in the future, by the database clock if the row's age shows it.
func NotDue(row *event.EventRow) bool {
	if row.Age > 0 {
		return row.NextRetryAt.After(row.CreatedAt.Add(row.Age))
	}
	return row.NextRetryAt.After(time.Now())
}

// untried is always true on a mapped table, whose companion has the failures.
func (a *Admin) untried() string { return cmp.Or(a.Is.Untried, "TRUE") }

// later is the condition that a new row is scheduled.
func (a *Admin) later() string {
	if a.Columns.NextRetryAt == "" {
		return "FALSE"
	}
	return "(NOT (" + a.Due + ") AND " + a.untried() + " AND NOT " + a.ahead() + ")"
}

// WalkOverdue visits the scheduled events that are due, and also the events that are dated ahead, without their payloads.
func (a *Admin) WalkOverdue(ctx context.Context, visit func(*event.EventRow) error) error {
	scheduled := cmp.Or(a.Is.Scheduled, "FALSE")
	if scheduled == "FALSE" && a.ahead() == "FALSE" {
		return nil
	}
	return a.walk(ctx, event.Filter{States: []event.State{StateDue}}, "("+scheduled+" OR "+a.ahead()+")", false, visit)
}

// orMakeDue extends a retry to scheduled rows. They stay new, so that their mark records that they were scheduled.
func (a *Admin) orMakeDue(retry changeFunc) changeFunc {
	return func(ctx context.Context, ids []string, condition string) (int64, error) {
		scheduled := a.is(event.StateScheduled, StateAhead)
		retried, err := retry(ctx, ids, condition+" AND NOT "+opaque(scheduled))
		if err != nil || retried == int64(len(ids)) {
			return retried, err
		}
		advanced, err := a.execute(ctx, a.Updating(a.Columns.NextRetryAt, a.Columns.UpdatedAt), a.sendEarly(), ids, condition+" AND "+opaque(scheduled))
		return retried + advanced, err
	}
}

// sendEarly is makeDue for a scheduled row. The new updated_at shows that the time is an operator's. Without that, log-only mode
// would take the outbox row's later time for a postponement.
func (a *Admin) sendEarly() string {
	c := &a.Columns
	if !a.isPlain() || c.UpdatedAt == "" {
		return a.makeDue()
	}
	return a.set(c.NextRetryAt, a.Clock(c.NextRetryAt)+", "+a.Quote(c.UpdatedAt)+" = "+a.Clock(c.UpdatedAt))
}

// watchDue sets late if a scheduled row came due before its discard had committed. Relays read without locks, so one
// may have published it, although its mark will leave the row discarded.
func (a *Admin) watchDue(discard changeFunc, late *bool) changeFunc {
	return func(ctx context.Context, ids []string, condition string) (int64, error) {
		first, err := a.Query(ctx, fmt.Sprintf("SELECT min(%s) FROM %s WHERE %s AND %s",
			a.Micros(a.Columns.NextRetryAt), a.Table, a.RowIn(ids), opaque(a.is(event.StateScheduled, StateAhead))))
		if err != nil {
			return 0, err
		}
		n, err := discard(ctx, ids, condition)
		if err != nil || n == 0 || !first[0][0].Valid {
			return n, err
		}
		now, err := a.CurrentTime(ctx)
		*late = *late || !now.Before(first[0].Time(0))
		return n, err
	}
}

func errDueMeanwhile() error {
	return diagnosis.Conflict.New("discard", "a scheduled event came due meanwhile and may have been published").
		Say("look for it in Kafka: ").Run("postrider trace EVENT_ID")
}
