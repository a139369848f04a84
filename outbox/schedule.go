package outbox

import (
	"strconv"
	"strings"
	"time"
)

var (
	// lastTime leaves room for any zone below the year 10000, and for the time that marks a dead row.
	lastTime = time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)
	// lastSessionTime is where TIMESTAMP ends, and where CONVERT_TZ may silently stop converting.
	lastSessionTime = time.Date(2038, 1, 19, 0, 0, 0, 0, time.UTC)
)

// schedule prepares the statement for scheduled events. Only the own table is known to keep fractions of a second.
func (t *table) schedule(own bool) {
	if t.Columns.NextRetryAt == Omit {
		return
	}
	scheduled := newTable(t.dialect, t.Options, true)
	t.scheduled, t.precision = &scheduled, time.Second
	if own && t.dialect == SQLite {
		t.precision = time.Millisecond
	} else if own {
		t.precision = time.Microsecond
	}
}

func (r *row) scheduled() bool { return r.args[notBeforeField] != nil }

// notBefore returns the time as text, since drivers differ in the zone that they give a time.Time. It is nil for an
// event that is due.
func (t *table) notBefore(at time.Time) (any, *ValidationError) {
	switch {
	case at.IsZero() || !at.After(time.Now()):
		return nil, nil
	case t.scheduled == nil:
		return nil, t.fault(notBeforeField, -1, "the table has no column for it",
			"add a nullable time column, and name it in Options.Columns.NextRetryAt and the relay's outbox.columns.next_retry_at")
	case at.After(lastTime):
		return nil, t.scheduled.fault(notBeforeField, -1, "is after "+lastTime.Format(time.DateOnly), "use an earlier time")
	case at.After(lastSessionTime) && t.TimeZone == nil && (t.dialect == MySQL || t.dialect == MariaDB):
		return nil, t.scheduled.fault(notBeforeField, -1, "is after "+lastSessionTime.Format(time.DateOnly)+", too late to convert to the session's time zone",
			"use an earlier time, or a DATETIME column and Options.TimeZone")
	}
	at = at.Add(t.precision - 1).Truncate(t.precision).UTC()
	if t.dialect == SQLite {
		return at.Format("2006-01-02T15:04:05.000Z"), nil
	}
	if t.TimeZone != nil {
		at = unambiguous(at.In(t.TimeZone))
	}
	if t.dialect == Postgres {
		return at.Format("2006-01-02 15:04:05.999999-07:00"), nil
	}
	return at.Format("2006-01-02 15:04:05.999999"), nil
}

// unambiguous moves a time out of the hour that repeats when clocks go back, where it would be due in the first pass.
func unambiguous(at time.Time) time.Time {
	start, _ := at.ZoneBounds()
	_, before := start.Add(-time.Second).Zone()
	_, offset := at.Zone()
	if end := start.Add(time.Duration(before-offset) * time.Second); !start.IsZero() && at.Before(end) {
		return end
	}
	return at
}

// timeParam is the placeholder for the result of notBefore. Without a TimeZone, the server converts it to the session's.
func (t *table) timeParam(n int) string {
	switch {
	case t.dialect == Postgres && t.TimeZone == nil:
		return "$" + strconv.Itoa(n) + "::timestamptz"
	case t.dialect == Postgres:
		return "$" + strconv.Itoa(n)
	case t.dialect != SQLite && t.TimeZone == nil: // as text, which an integer column rejects rather than misreads
		return "CAST(CONVERT_TZ(CAST(? AS DATETIME), '+00:00', @@session.time_zone) AS CHAR)"
	}
	return "?"
}

// rejectedTime reports whether a database error names the column of a scheduled event.
func (t *table) rejectedTime(err error) bool {
	return t.has(notBeforeField) && strings.Contains(err.Error(), t.columns[notBeforeField])
}
