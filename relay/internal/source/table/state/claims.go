package state

import "cmp"

// ClaimColumn is where a claim writes its time. That time is also the claim's token, which a mark must match.
func (t Table) ClaimColumn() string { return cmp.Or(t.Columns.UpdatedAt, t.Columns.NextRetryAt) }

// FailedBeforeClaim is the condition that a claimed row goes back to the failed state if it is released unsent. The retry
// time tells, unless new rows have one too, or the claim has overwritten it. A driver that overwrites it although it is
// not the ClaimColumn passes overwritten.
func (t Table) FailedBeforeClaim(column func(name string) string, overwritten bool) string {
	if t.NullableRetryTime && !overwritten && t.ClaimColumn() != t.Columns.NextRetryAt {
		return column(t.Columns.NextRetryAt) + " IS NOT NULL"
	}
	return counted(column(t.Columns.RetryCount))
}
