package state

import "time"

const (
	// UncountedWait bounds the delay after a failure that costs no attempt, with rounding.
	UncountedWait = 35 * time.Second
	// ClockJitter bounds the difference between two columns that a writer sets to the current time.
	ClockJitter = 10 * time.Millisecond
)

// addFailures tells failed rows from scheduled ones. Where both have the status of new rows, both are rows with a later
// retry time. A failed row must block its key, and a scheduled one must not.
func (t Table) addFailures(c *Conditions, sql SQL) {
	cols, tried := &t.Columns, counted(sql.Attempts)
	c.Untried = "TRUE"
	if cols.NextRetryAt == "" { // Such a table has no status either, so only the relay remembers failures.
		c.Failed, c.ShowsFailure, c.Retried, c.HadSchedule = "FALSE", "FALSE", "FALSE", "FALSE"
		return
	}
	timed := sql.Column(cols.NextRetryAt) + " IS NOT NULL"
	c.HadSchedule = all(timed, c.Pending, sql.Attempts+" = 0", t.laterThanCreation(sql))

	switch c.Retried = timed; {
	case !t.NullableRetryTime && c.FailedIsNew:
		// Once an uncounted failure is due, the row is new again, and its key reopens in order.
		c.Failed, c.Retried = all(c.Pending, either(tried, all("NOT ("+c.Due+")", t.uncounted(sql)))), tried
	case !t.NullableRetryTime:
		c.Retried = "FALSE"
	case c.FailedIsNew:
		c.Failed = all(c.Pending, timed, either(tried, t.uncounted(sql)))
	}
	c.ShowsFailure = c.Failed
	if !c.FailedIsNew {
		return
	}
	switch {
	case cols.Status == "", cols.LastError+cols.UpdatedAt == "":
		c.ShowsFailure = all(c.Failed, tried)
	case cols.LastError == "": // A scheduled event that an operator has brought forward has a short delay too.
		c.ShowsFailure = all(c.Failed, either(tried, "NOT ("+c.Due+")"))
	}
	if c.Untried = "(" + c.Failed + ") IS NOT TRUE"; cols.LastError != "" {
		c.Untried = all(c.Untried, "NOT "+t.hasError(sql))
	}
}

// counted is the condition that a row shows a failure that cost an attempt. A row that is merely scheduled has none.
func counted(attempts string) string { return attempts + " > 0" }

// uncounted is the condition that a row with a retry time shows a failure that cost no attempt, such as a missing topic.
// It is never NULL.
func (t Table) uncounted(sql SQL) string {
	cols := &t.Columns
	if cols.LastError != "" {
		return t.hasError(sql)
	}
	// Without an error, only its short delay shows such a failure.
	next := sql.Time(cols.NextRetryAt)
	after := func(time string) string { return next + " > " + sql.Plus(time, ClockJitter) }
	soonAfter := func(time string) string { return next + " <= " + sql.Plus(time, UncountedWait) }
	shown := soonAfter(sql.Now)
	switch {
	case cols.UpdatedAt != "":
		updated := sql.Time(cols.UpdatedAt)
		if shown = all(after(updated), soonAfter(updated)); cols.CreatedAt != "" {
			// Equal times show that no relay has written the row, unless they are whole seconds.
			shown = all(shown, all(updated+" = "+sql.Time(cols.CreatedAt), sql.HasFraction(updated))+" IS NOT TRUE")
		}
	case cols.CreatedAt != "":
		shown = all(after(sql.Time(cols.CreatedAt)), shown)
	case !t.NullableRetryTime || t.DefaultRetryTime: // New rows have a time too.
		shown = all(after(sql.Now), shown)
	}
	return "((" + shown + ") IS TRUE)"
}

func (t Table) hasError(sql SQL) string {
	return "(coalesce(" + sql.Column(t.Columns.LastError) + ", '') <> '')"
}

func (t Table) laterThanCreation(sql SQL) string {
	if t.Columns.CreatedAt == "" {
		return "TRUE"
	}
	return "(" + sql.Time(t.Columns.NextRetryAt) + " <= " + sql.Time(t.Columns.CreatedAt) + ") IS NOT TRUE"
}
