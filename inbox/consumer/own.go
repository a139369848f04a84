package consumer

// opening returns a write that locks nothing, in a table that the consumer needs anyway. With a Fence, Hold and
// ContinueOnLoss together there is none, and there is nothing to read either.
func (a *applier) opening() string {
	const noRow = " WHERE consumer_group = '' AND event_id IS NULL"
	switch events, _ := a.Dialect.QuoteTable(a.Inbox.Table); {
	case !a.holds():
		return "DELETE FROM " + a.parked.Quoted + noRow
	case a.positions.Table != nil:
		return "UPDATE " + a.positions.Name + " SET version = version WHERE consumer_group = '' AND stream = '' AND record_key IS NULL"
	case a.standardInbox && !a.Inbox.ApplyBeforeHorizon:
		return "DELETE FROM " + events + noRow
	}
	return ""
}
