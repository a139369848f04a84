package table

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/source/db"
)

const (
	zoneStep      = 30 * time.Minute
	zoneTolerance = 2 * time.Minute
	zoneMaxOffset = 14 * time.Hour
	zoneMinRows   = 10
)

// DiagnoseTimeZone finds out whether the newest rows seem to be written in another time zone than the one in which the
// relay reads zoneless columns. previous is the marker that the last call returned, or "".
func (s *Store) DiagnoseTimeZone(ctx context.Context, previous string) (found *diagnosis.Diagnosis, marker string, err error) {
	a, c := s.SQL(), &s.m.Columns
	zoneless := func(column string) bool {
		return s.kind(column) == db.KindLocalTime || a.Mapped == nil && column != "" && s.column(column).Type != "timestamptz"
	}
	if !zoneless(c.CreatedAt) && !zoneless(c.NextRetryAt) {
		return nil, "", nil
	}
	newest := a.Row
	switch {
	case a.Mapped == nil:
	case s.integerID():
		newest = s.col(s.m.ID[0])
	case previous != "": // Finding the newest rows scans the table, so it is done once.
		return nil, previous, nil
	default:
		newest = "coalesce(" + s.micros(c.CreatedAt) + ", 0)"
	}
	secondsAhead := func(column string) string { return "((" + a.Micros(column) + " - " + a.Now + ") / 1000000)" }
	created, due, utcOnly := "0", "0", s.sql.Traits().Embedded || s.options.Table.Own
	if c.CreatedAt != "" {
		// On MariaDB, a.Micros is NULL for a creation time after 2038.
		created = fmt.Sprintf("coalesce(%s, (%s - %s) / 1000000)", secondsAhead(c.CreatedAt), s.micros(c.CreatedAt), a.Now)
	}
	if c.NextRetryAt != "" && c.RetryCount != "" && !utcOnly {
		due = fmt.Sprintf("CASE WHEN %s <> 0 THEN NULL WHEN %[2]s > 0 THEN %[2]s - %[3]s ELSE 0 END", s.col(c.RetryCount), secondsAhead(c.NextRetryAt), created)
	}
	var createdSeconds, dueSeconds float64
	// A wrong zone delays every row alike, which tells it from scheduled events.
	rows, err := a.Query(ctx, fmt.Sprintf(`SELECT concat('#', coalesce(max(n), 0)), coalesce(max(created), 0),
		CASE WHEN count(due) >= %[5]d AND max(due) - min(due) <= %[6]d THEN min(due) ELSE 0 END
		FROM (SELECT %[1]s AS n, %[2]s AS created, %[3]s AS due FROM %[4]s t ORDER BY 1 DESC LIMIT 20) newest`,
		newest, created, due, s.Table, zoneMinRows, int(zoneTolerance.Seconds())))
	if err == nil {
		marker = rows[0][0].String
		_, err = fmt.Sscan(rows[0][1].String+" "+rows[0][2].String, &createdSeconds, &dueSeconds)
	}
	if err != nil {
		return nil, previous, fmt.Errorf("check the times of the newest rows: %w", err)
	}
	var symptom string
	switch ahead, delay := zoneDuration(createdSeconds), zoneDuration(dueSeconds); {
	case ahead > zoneTolerance:
		symptom = fmt.Sprintf("%q of a new row is %s in the future", c.CreatedAt, ahead)
	case marker != cmp.Or(previous, marker) && isZoneOffset(-ahead):
		symptom = fmt.Sprintf("%q of a row that just arrived is %s in the past", c.CreatedAt, -ahead)
	case isZoneOffset(delay):
		symptom = fmt.Sprintf("%q delays every new row by %s", c.NextRetryAt, delay)
	default:
		return nil, marker, nil
	}
	fix := "set outbox.time_zone to that zone"
	if utcOnly {
		fix = "make it write UTC, since outbox.time_zone does not apply to this table"
	}
	return &diagnosis.Diagnosis{ID: diagnosis.TableTimeZone, Reason: "table " + s.Table + ": " + symptom,
		Fix: diagnosis.Say("if the service writes times in another zone, " + fix)}, marker, nil
}

func zoneDuration(seconds float64) time.Duration {
	const limit = 1e9 // a column may hold infinity or the year 9999
	return (time.Duration(max(-limit, min(seconds, limit))) * time.Second).Round(time.Minute)
}

func isZoneOffset(d time.Duration) bool {
	offset := d.Round(zoneStep)
	return offset >= time.Hour && offset <= zoneMaxOffset && (d-offset).Abs() <= zoneTolerance
}
