package state

import "time"

// addSchedules sets Scheduled, Short, Ahead and Delayed.
func (t Table) addSchedules(c *Conditions, sql SQL) {
	cols := &t.Columns
	hidesFailures := c.FailedIsNew && cols.LastError == ""
	var relayDelay time.Duration
	if hidesFailures {
		relayDelay = UncountedWait
	}
	c.Ahead, c.Short, c.Scheduled = t.Schedules(sql, c.Pending, relayDelay)
	if cols.Status == "" || cols.UpdatedAt == "" && (hidesFailures || t.ClaimsRows) { // A relay's own times leave no trace.
		c.Scheduled = "FALSE"
	}
	var keyed []string
	for _, column := range []string{cols.MessageKey, cols.AggregateID} {
		if column != "" {
			keyed = append(keyed, sql.Column(column)+" IS NOT NULL")
		}
	}
	if c.Ahead = only(c.Ahead, either(keyed...)); hidesFailures && cols.Status != "" {
		c.Ahead = only(c.Ahead, c.Untried)
	}
	c.Delayed = t.delayed(c, sql)
}

// Schedules applies the table's schedule.Rule to the pending rows whose retry time is their writer's. Relays and operators'
// commands write that column too, and leave an attempt, an error, or a time within relayDelay of updated_at.
func (t Table) Schedules(sql SQL, pending string, relayDelay time.Duration) (ahead, short, scheduled string) {
	cols := &t.Columns
	if cols.NextRetryAt == "" {
		return "FALSE", "FALSE", "FALSE"
	}
	ordinary, scheduled := t.Rule.Conditions(
		func(bound time.Duration) string { return t.delayExceeds(sql, bound, bound, "FALSE") },
		func(bound time.Duration) string { return t.delayExceeds(sql, bound, max(bound, relayDelay), "TRUE") })
	if cols.CreatedAt == "" || t.Backdated { // The other rows do not show which of them a due time precedes.
		scheduled = "FALSE"
	}
	// The due time of a Short row may only be the current time of a clock that is a little ahead. So it blocks its key while it is
	// due within the margin.
	blocks := ordinary
	if !t.Rule.Own && ordinary != "TRUE" {
		imminent := sql.Time(cols.NextRetryAt) + " <= " + sql.Plus(sql.Now, t.Rule.LongestShort())
		blocks = either(ordinary, all(imminent, "NOT "+scheduled))
	}
	timed, untried := sql.Column(cols.NextRetryAt)+" IS NOT NULL", sql.Attempts+" = 0"
	if cols.LastError != "" {
		untried = all(untried, "NOT "+t.hasError(sql))
	}
	return only(timed, pending, "NOT ("+sql.Due+")", blocks, untried),
		only(timed, pending, "NOT "+ordinary, "NOT "+scheduled, untried),
		only(timed, pending, scheduled, untried)
}

// delayExceeds compares the retry time with created_at and updated_at, and leaves out a NULL. It returns the condition that
// the comparison has the given result, which never holds if both are NULL.
func (t Table) delayExceeds(sql SQL, afterCreation, afterUpdate time.Duration, result string) string {
	var later []string
	add := func(column string, bound time.Duration) {
		switch due := sql.Time(t.Columns.NextRetryAt); {
		case column == "":
		case bound < 0: // Subtracting would fail on an unsigned column that holds 0.
			later = append(later, sql.Plus(due, -bound-time.Nanosecond)+" >= "+sql.Time(column))
		default:
			later = append(later, due+" > "+sql.Plus(sql.Time(column), bound))
		}
	}
	add(t.Columns.CreatedAt, afterCreation)
	add(t.Columns.UpdatedAt, afterUpdate)
	exceeds := all(later...)
	switch {
	case len(later) == 0:
		return "FALSE"
	case len(later) == 2 && !t.Rule.Own:
		exceeds = "coalesce(" + exceeds + ", " + later[0] + ", " + later[1] + ")"
	}
	return "((" + exceeds + ") IS " + result + ")"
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

// ResetsReleasedTime reports whether releasing a claim must reset the retry time of a row that has not failed: to NULL, or else
// to its creation time. The claim has overwritten it, and after a change of the claim mode the row would look scheduled.
func (t Table) ResetsReleasedTime() bool {
	return t.ClaimsRows && t.Columns.CreatedAt != "" && t.ClaimColumn() == t.Columns.NextRetryAt
}

// InLine is the condition on a pending row's time under which a scan reads it in its place: it is due, or it blocks its key.
func (c *Conditions) InLine() string { return either(c.Due, c.Ahead) }

// Settled is the condition for rows that no relay makes pending again.
func (c *Conditions) Settled() string {
	if c.FailedIsNew {
		return either(c.Sent, c.Dead, c.Discarded)
	}
	return either(c.Sent, c.Failed, c.Dead, c.Discarded)
}
