package state

import (
	"time"

	"github.com/postrider/postrider/relay/internal/db/schedule"
)

// scheduled is Conditions.Scheduled.
func (t Table) scheduled(c *Conditions, sql SQL) string {
	cols, delay := &t.Columns, schedule.MinDelay
	if c.FailedIsNew && cols.LastError == "" {
		delay = UncountedWait
	}
	leavesNoTrace := c.FailedIsNew && cols.LastError == "" || t.ClaimsRows
	if cols.Status == "" || cols.UpdatedAt == "" && leavesNoTrace {
		return "FALSE"
	}
	return t.HasSchedule(sql, c.Pending, delay)
}

// delayed is Conditions.Delayed.
func (t Table) delayed(c *Conditions, sql SQL) string {
	cols, later := &t.Columns, "TRUE"
	if cols.NextRetryAt == "" {
		return "FALSE"
	}
	if cols.CreatedAt != "" {
		later = "(" + sql.Time(cols.NextRetryAt) + " <= " + sql.Plus(sql.Time(cols.CreatedAt), ClockJitter) + ") IS NOT TRUE"
	}
	return all(sql.Column(cols.NextRetryAt)+" IS NOT NULL", c.Pending, sql.Attempts+" = 0", later)
}

// HasSchedule is the condition that a pending row's retry time can only be a schedule from its writer, or FALSE if the table
// cannot show that. Relays and operators' commands write that column too, and leave an attempt, an error, or a time within
// afterUpdate of updated_at.
func (t Table) HasSchedule(sql SQL, pending string, afterUpdate time.Duration) string {
	cols := &t.Columns
	if cols.NextRetryAt == "" || cols.CreatedAt == "" || t.Backdated {
		return "FALSE"
	}
	next := sql.Time(cols.NextRetryAt)
	untouched := []string{next + " > " + sql.Plus(sql.Time(cols.CreatedAt), schedule.MinDelay), sql.Attempts + " = 0"}
	if cols.UpdatedAt != "" {
		untouched = append(untouched, next+" > "+sql.Plus(sql.Time(cols.UpdatedAt), afterUpdate))
	}
	if cols.LastError != "" {
		untouched = append(untouched, "NOT "+t.hasError(sql))
	}
	return all(sql.Column(cols.NextRetryAt)+" IS NOT NULL", pending, "("+all(untouched...)+" IS TRUE)")
}

// ResetsReleasedTime reports whether releasing a claim must reset the retry time of a row that has not failed: to NULL, or else
// to its creation time. The claim has overwritten it, and after a change of the claim mode the row would look scheduled.
func (t Table) ResetsReleasedTime() bool {
	return t.ClaimsRows && t.Columns.CreatedAt != "" && t.ClaimColumn() == t.Columns.NextRetryAt
}

// Settled is the condition for rows that no relay makes pending again.
func (c *Conditions) Settled() string {
	if c.FailedIsNew {
		return either(c.Sent, c.Dead, c.Discarded)
	}
	return either(c.Sent, c.Failed, c.Dead, c.Discarded)
}
