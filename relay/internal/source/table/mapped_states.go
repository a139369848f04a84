package table

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

// The conditions in this file read only the outbox table. state, due and attempts also need the companion: see joined.

// selected is the condition of outbox.where.
func (s *Store) selected() string {
	return cmp.Or(db.Join(s.m.Where, " AND ", func(c mapping.Condition) string { return s.oneOf(c.Column, c.Values) }), "TRUE")
}

// ownValues returns the status values of a state, without those that also mean new.
func (s *Store) ownValues(configured string) []mapping.Value {
	if s.m.Marker != mapping.ByStatus {
		return nil
	}
	return slices.DeleteFunc(mapping.Single(configured), func(v mapping.Value) bool { return slices.Contains(s.m.Pending, v) })
}

// hasStatus is the condition for one of s.states other than New. It is FALSE if the table has no value for it.
func (s *Store) hasStatus(configured string) string {
	return s.oneOf(s.m.Columns.Status, s.ownValues(configured))
}

// markedAs is the condition for selected rows that are marked as new or have one of the other states.
func (s *Store) markedAs(others ...string) string {
	switch s.m.Marker {
	case mapping.ByExistence:
		return s.selected()
	case mapping.ByNullTime:
		unsent := s.col(s.m.Columns.SentAt) + " IS NULL"
		if s.zeroUnsent {
			unsent = "(" + unsent + " OR " + s.isZeroTime(s.m.Columns.SentAt) + ")"
		}
		return s.selected() + " AND " + unsent
	}
	values := slices.Clone(s.m.Pending)
	for _, state := range others {
		values = append(values, s.ownValues(state)...)
	}
	return s.selected() + " AND " + s.oneOf(s.m.Columns.Status, values)
}

// unsent is the condition for rows in any known state but sent, including discarded rows.
func (s *Store) unsent() string { return s.markedAs(s.states.Sending, s.states.Failed, s.states.Dead) }

// sent is the condition for rows that are marked as sent, whether selected or not.
func (s *Store) sent() string {
	if s.m.Marker == mapping.ByNullTime {
		return "(" + s.col(s.m.Columns.SentAt) + " IS NOT NULL AND NOT " + s.isZeroTime(s.m.Columns.SentAt) + ")"
	}
	return s.hasStatus(s.states.Sent)
}

// rules returns what package state needs to tell a row's state.
func (s *Store) rules() state.Mapped {
	return state.Mapped{Columns: s.m.Columns, Column: s.col, Sent: s.sent(), Unsent: s.unsent(),
		Claimed: s.hasStatus(s.states.Sending), Failed: s.hasStatus(s.states.Failed), Dead: s.hasStatus(s.states.Dead)}
}

// state is the expression for a row's event.State, including StateDiscarded and StateUnknown.
func (s *Store) state() string { return s.rules().Name() }

// due is the expression for the earliest time to send a row, in microseconds. NULL means at once. A row that other
// software has claimed is due when the claim expires.
func (s *Store) due() string {
	due := "coalesce(c.next_retry_at, " + s.micros(s.m.Columns.NextRetryAt) + ")"
	if len(s.ownValues(s.states.Sending)) == 0 {
		return due
	}
	return fmt.Sprintf("CASE WHEN %[1]s THEN CASE WHEN %[2]s <= %[3]s + %[4]d THEN %[2]s + %[4]d END ELSE %[5]s END", s.hasStatus(s.states.Sending),
		s.micros(state.Table{Columns: s.m.Columns}.ClaimColumn()), s.sql.Now(), s.options.ClaimTimeout.Microseconds(), due)
}

// attempts is the expression for a row's retry count.
func (s *Store) attempts() string {
	return "coalesce(c.attempts, " + s.col(s.m.Columns.RetryCount) + ", 0)"
}

// orderBy is the sending order.
func (s *Store) orderBy() string { return db.Join(s.order, ", ", s.col) }
