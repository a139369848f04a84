// Package schedule says which events count as scheduled, and where such an event stands among those of its key. The scans,
// the log readers and verify all use it, so that the order is the same however and whenever an event is read.
package schedule

import (
	"cmp"
	"time"
)

const (
	// MinDelay is the longest delay that means "at once". Many writers put the current time into next_retry_at.
	MinDelay = time.Second
	// DefaultMargin is the default of outbox.schedule_margin.
	DefaultMargin = time.Minute
	// Never is the margin of a table that has no schedules.
	Never time.Duration = -1
)

// Kind says how a row that no relay has tried to send is treated. No kind is published before it is due.
type Kind uint8

const (
	// Ordinary rows keep their place. One that is not due comes from a clock that is ahead, and blocks its key.
	Ordinary Kind = iota
	// Short rows have a delay that a slow transaction or a clock could explain, or one that their times do not show. They keep
	// their place, and block their key once they are due within the margin. In Postrider's own table they block nothing.
	Short
	// Scheduled rows hold back nothing, and join their key's order at their due time.
	Scheduled
)

// Rule classifies a row by its delay, which is its due time minus the latest time at which it is known to have been written.
// The zero value is the default for a table that Postrider did not create.
type Rule struct {
	// Own is true for Postrider's own table. Writers leave its due time NULL unless they want a delay, so Margin does not apply.
	Own bool
	// Margin is the longest Short delay. Zero means DefaultMargin, and a negative one Never.
	Margin time.Duration
}

// LongestShort returns the margin that applies, on a table that has schedules.
func (r Rule) LongestShort() time.Duration {
	if r.Own {
		return MinDelay
	}
	return max(cmp.Or(r.Margin, DefaultMargin), MinDelay)
}

// decide is the rule, for Go and SQL alike. within and beyond compare the delay with a bound, and neither holds if the delay
// is unknown.
//
// A wrong clock moves both of a row's times alike. So a row that is due more than the margin before it was written is not
// ordinary: its times are in different zones, and it may be a reminder.
func decide[T any](r Rule, yes, no T, butNot func(T, T) T, within, beyond func(time.Duration) T) (ordinary, scheduled T) {
	switch {
	case r.Own:
		return no, beyond(r.LongestShort())
	case r.Margin < 0:
		return yes, no
	}
	return butNot(within(MinDelay), within(-r.LongestShort()-time.Nanosecond)), beyond(r.LongestShort())
}

// Kind classifies a row that has been read. A zero time stands for NULL.
func (r Rule) Kind(due, written time.Time) Kind {
	ordinary, scheduled := decide(r, true, false, func(a, b bool) bool { return a && !b },
		func(bound time.Duration) bool { return !written.IsZero() && due.Sub(written) <= bound },
		func(bound time.Duration) bool { return !written.IsZero() && due.Sub(written) > bound })
	switch {
	case due.IsZero() || ordinary:
		return Ordinary
	case scheduled:
		return Scheduled
	}
	return Short
}

// Conditions is Kind in SQL, for rows that have a due time. A condition that no row can meet is FALSE.
// A negative bound lies a nanosecond below minus the margin.
func (r Rule) Conditions(within, beyond func(time.Duration) string) (ordinary, scheduled string) {
	butNot := func(a, b string) string {
		if b == "FALSE" {
			return a
		}
		return "(" + a + " AND NOT " + b + ")"
	}
	return decide(r, "TRUE", "FALSE", butNot, within, beyond)
}

// Latest returns the latest of the times at which a row was created, updated or committed.
func Latest(times ...time.Time) (latest time.Time) {
	for _, t := range times {
		if t.After(latest) {
			latest = t
		}
	}
	return latest
}

// Precedes reports whether a scheduled event goes before an unscheduled one of its key: it was written first, and was due by
// the time that the other was created. A zero time means that this is unknown.
func Precedes(due time.Time, writtenFirst bool, created time.Time) bool {
	return writtenFirst && (created.IsZero() || !created.Before(due))
}
