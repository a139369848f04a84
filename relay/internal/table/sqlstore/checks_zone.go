package sqlstore

import (
	"cmp"
	"fmt"
	"time"

	"github.com/postrider/postrider/relay"
)

// ZoneCheck detects a writer whose time zone differs from the one in which the relay reads zoneless columns.
type ZoneCheck struct {
	Table   string // quoted
	ID      string // expression that orders the rows
	Cols    relay.Columns
	UTCOnly bool // outbox.time_zone does not apply to this table
	Quote   func(column string) string
	Ahead   func(column string) string // expression: seconds by which the column is ahead of the database clock
	Scan    func(query string, dest ...any) error
}

const (
	zoneStep      = 30 * time.Minute
	zoneTolerance = 2 * time.Minute
	zoneMaxOffset = 14 * time.Hour
	zoneMinRows   = 10
)

// Run examines the newest rows. It returns a warning or "", and a marker to pass to the next call. The first
// call passes "".
func (z ZoneCheck) Run(previous string) (warning, marker string, err error) {
	created, due := "0", "0"
	if z.Cols.CreatedAt != "" {
		created = z.Ahead(z.Cols.CreatedAt)
	}
	if z.Cols.NextRetryAt != "" && z.Cols.RetryCount != "" && !z.UTCOnly {
		due = fmt.Sprintf("CASE WHEN %s <> 0 THEN NULL WHEN %[2]s > 0 THEN %[2]s - %[3]s ELSE 0 END", z.Quote(z.Cols.RetryCount), z.Ahead(z.Cols.NextRetryAt), created)
	}
	if created == "0" && due == "0" {
		return "", "", nil
	}
	var createdSeconds, dueSeconds float64
	// A wrong zone delays every row alike, which tells it from scheduled events.
	err = z.Scan(fmt.Sprintf(`SELECT concat('#', coalesce(max(n), 0)), coalesce(max(created), 0),
		CASE WHEN count(due) >= %[5]d AND max(due) - min(due) <= %[6]d THEN min(due) ELSE 0 END
		FROM (SELECT %[1]s AS n, %[2]s AS created, %[3]s AS due FROM %[4]s t ORDER BY 1 DESC LIMIT 20) newest`,
		z.ID, created, due, z.Table, zoneMinRows, int(zoneTolerance.Seconds())), &marker, &createdSeconds, &dueSeconds)
	if err != nil {
		return "", previous, fmt.Errorf("check the times of the newest rows: %w", err)
	}
	var symptom string
	switch ahead, delay := zoneDuration(createdSeconds), zoneDuration(dueSeconds); {
	case ahead > zoneTolerance:
		symptom = fmt.Sprintf("%q of a new row is %s in the future", z.Cols.CreatedAt, ahead)
	case marker != cmp.Or(previous, marker) && isZoneOffset(-ahead):
		symptom = fmt.Sprintf("%q of a row that just arrived is %s in the past", z.Cols.CreatedAt, -ahead)
	case isZoneOffset(delay):
		symptom = fmt.Sprintf("%q delays every new row by %s", z.Cols.NextRetryAt, delay)
	default:
		return "", marker, nil
	}
	fix := "set outbox.time_zone to that zone"
	if z.UTCOnly {
		fix = "make it write UTC, since outbox.time_zone does not apply to this table"
	}
	return fmt.Sprintf("table %s: %s; if the service writes times in another zone, %s", z.Table, symptom, fix), marker, nil
}

func zoneDuration(seconds float64) time.Duration {
	const limit = 1e9 // a column may hold infinity or the year 9999
	return (time.Duration(max(-limit, min(seconds, limit))) * time.Second).Round(time.Minute)
}

func isZoneOffset(d time.Duration) bool {
	offset := d.Round(zoneStep)
	return offset >= time.Hour && offset <= zoneMaxOffset && (d-offset).Abs() <= zoneTolerance
}
