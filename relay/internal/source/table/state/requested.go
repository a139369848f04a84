package state

// requested is Conditions.Requested.
func (t Table) requested(c *Conditions, sql SQL) string {
	cols := &t.Columns
	if cols.NextRetryAt == "" || cols.CreatedAt == "" {
		return "FALSE"
	}
	afterCreation := func(column string) string {
		return all(sql.Column(column)+" IS NOT NULL", sql.Time(column)+" > "+sql.Time(cols.CreatedAt))
	}
	scheduled, replayed := all(c.Pending, sql.Attempts+" = 0"), all(c.Failed, sql.Attempts+" = 0")
	if c.FailedIsNew { // A replay counts one attempt, since nothing else would make the row a failed one.
		replayed = all(c.Pending, sql.Attempts+" = 1")
	}
	atOnce, unchanged := "FALSE", "FALSE"
	if cols.UpdatedAt != "" {
		updated := sql.Time(cols.UpdatedAt)
		atOnce = "((" + sql.Time(cols.NextRetryAt) + " <= " + sql.Plus(updated, ClockJitter) + ") IS TRUE)"
		unchanged = updated + " = " + sql.Time(cols.CreatedAt)
	}
	if t.Rule.Own && t.ClaimsRows { // Releasing a claim can leave the current time.
		scheduled = all(scheduled, "NOT "+atOnce)
	}
	var unfailed string
	switch {
	case cols.LastError != "":
		unfailed = all(either(scheduled, replayed), "NOT "+t.hasError(sql))
	case c.FailedIsNew: // Without an error, only its backoff shows a failure.
		scheduled = all(scheduled, either(unchanged, "NOT "+t.uncounted(sql)))
		fallthrough
	default:
		unfailed = either(scheduled, only(replayed, atOnce))
	}
	sentBefore := "FALSE"
	if cols.SentAt != "" { // A replayed row may still have an error from before its first send.
		sentBefore = all(c.Open, afterCreation(cols.SentAt))
	}
	return all(afterCreation(cols.NextRetryAt), either(unfailed, sentBefore))
}
