package consumer

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/postrider/postrider/inbox"
)

// dateCopy sets the time that is compared with the inbox's horizon for an event from a retry or replay topic. The
// copy's own timestamp would make an event whose inbox row was pruned look new, so the original's counts. An event
// that was new when it was parked, and still is parked, cannot have been applied, however old it is.
func (c *Consumer) dateCopy(ctx context.Context, j *job) error {
	if !j.back || j.drop {
		return nil
	}
	if j.record.Time = j.originTime; !j.parkedAsNew || !c.usesInbox(j) {
		return nil
	}
	switch err := c.o.DB.QueryRowContext(ctx, c.parked.own, c.o.Group, j.id).Scan(new(int)); {
	case err == nil:
		j.record.Time = time.Now()
	case !errors.Is(err, sql.ErrNoRows):
		return trouble("look up event in "+c.o.ParkedTable, err)
	}
	return nil
}

// checkHorizon asks the inbox about an event that is to be parked without an attempt, and changes nothing. After a
// later prune, the inbox could no longer tell whether the event is new.
func (c *Consumer) checkHorizon(ctx context.Context, j *job) error {
	if j.item.unapplied || !c.usesInbox(j) {
		return nil
	}
	tx, err := c.o.DB.BeginTx(ctx, c.o.TxOptions)
	if err != nil {
		return trouble("begin transaction", err)
	}
	defer tx.Rollback()
	j.item.unapplied, err = c.fence.Apply(ctx, tx, j.record, func(context.Context) error { return nil })
	switch {
	case errors.Is(err, inbox.ErrBeforeHorizon):
		return err
	case err != nil && !inbox.Refused(err):
		return trouble("check whether the event was applied", err)
	}
	return nil
}

func (c *Consumer) usesInbox(j *job) bool {
	_, ok := c.fence.(*inbox.Inbox)
	return ok && !j.pass()
}
