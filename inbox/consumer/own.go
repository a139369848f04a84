package consumer

import (
	"context"

	"github.com/postrider/postrider/internal/inbox/txn"
)

// opening returns a write that locks nothing, in a table that the consumer needs anyway. With a Fence, Hold and
// ContinueOnLoss together there is none, and there is nothing to read either.
func (a *applier) opening() string {
	const noRow = " WHERE consumer_group = '' AND event_id IS NULL"
	switch events, _ := a.Dialect.QuoteTable(a.Inbox.Table); {
	case !a.holds():
		return "DELETE FROM " + a.parked.name + noRow
	case a.positions.Table != nil:
		return "UPDATE " + a.positions.Name + " SET version = version WHERE consumer_group = '' AND stream = '' AND record_key IS NULL"
	case a.standardInbox && !a.Inbox.ApplyBeforeHorizon:
		return "DELETE FROM " + events + noRow
	}
	return ""
}

// readOwn runs one query for one column on the primary, outside any event's transaction.
func (a *applier) readOwn(ctx context.Context, query string, args ...any) (values []string, err error) {
	err = a.pool.WithOwn(ctx, func(db *txn.Own) (err error) {
		values, err = readTexts(db.QueryContext(ctx, query, args...))
		return err
	})
	return values, err
}
