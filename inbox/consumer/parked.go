package consumer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/internal/inbox/parked"
	"github.com/postrider/postrider/outbox"
)

func (a *applier) newParkedTable() *parked.Table {
	if !a.standardInbox {
		return parked.New(a.pool, a.Group, a.ParkedTable, "")
	}
	return parked.New(a.pool, a.Group, a.ParkedTable, a.Inbox.Table)
}

// checkParking returns true for a redelivered event that is already parked, and an error for one that must be parked
// without running its handler.
func (t *attempt) checkParking(ctx context.Context, d *delivery) (parked bool, err error) {
	if d.discard {
		return false, nil
	} else if d.invalid != nil {
		return false, d.invalid
	}
	positions := t.member.Rows() // They come first, or the original could be parked and passed after the lookup.
	parked, behind, err := t.lookUpParked(ctx, d)
	t.dateCopy(d)
	var reason error
	switch {
	case err == nil && t.awaitsOriginal(ctx, d, positions):
		reason = classify(ClassBehind, errAwaitsOriginal)
	case err == nil && behind:
		reason = classify(ClassBehind, errors.New("an earlier event of its key is parked"))
	case err == nil && t.isForeign(d):
		reason = Permanent(fmt.Errorf("the event is from topic %q, which this member of the group does not read; "+
			"replay it while only members that read that topic are running, and give consumers with different topics different groups", d.event.Topic))
	case parked:
		t.log(d).Info("another copy of a parked event was dropped; only its retry or the replay of its dead letter applies it",
			"next", "postrider inbox blocked --group "+shellquote.Word(t.Group))
		return true, err
	default:
		return false, err
	}
	// After a later prune, the inbox could no longer tell whether the event is new, so it is asked now and rolled back.
	if !d.unapplied && t.usesInbox(d) {
		if d.unapplied, err = t.Fence.Apply(ctx, t.rows(), d.record, doNothing); err != nil && !errors.Is(err, inbox.ErrEventID) {
			return false, err
		} else if err == nil && !d.unapplied { // It is a duplicate, whatever has happened to its key since.
			return false, nil
		}
	}
	return false, reason
}

// isForeign reports whether a copy is of a topic that this member does not read.
func (a *applier) isForeign(d *delivery) bool {
	return (d.wasParked || d.backfilled) && !a.member.IsSource(d.event.Topic) && !a.isOwnTopic(d.event.Topic)
}

// dateCopy sets the time that is compared with the inbox's horizon. A copy's own timestamp would make an event whose inbox
// row was pruned look new. But one that was new when it was parked, and still is parked, cannot have been applied.
func (a *applier) dateCopy(d *delivery) {
	if d.wasParked && d.parkedAsNew && d.hasRow && a.usesInbox(d) {
		d.record.Time = time.Now()
	} else if d.wasParked {
		d.record.Time = d.originTime
	}
}

// unpark ends an event's parking, in the transaction that applies or discards it.
func (t *attempt) unpark(ctx context.Context, d *delivery) error {
	if t.holds() { // It parks nothing, and may have no such table.
		return nil
	}
	if d.release {
		return t.parked.Release(ctx, t.tx, d.parkedRow())
	}
	err := t.parked.Insert(ctx, t.rows(), d.parkedRow())
	if err == nil {
		err = t.parked.Remove(ctx, t.tx, d.id)
	}
	if ids := t.markers(batch{d}); err == nil && d.discard && len(ids) > 0 {
		err = t.exec(ctx, "remove parked events from "+t.ParkedTable, t.parked.Unmarking(ids))
	}
	// A discarded event gets an inbox row, in case its original is read again. A watermark would discard older events too.
	if err == nil && d.discard && t.usesInbox(d) {
		_, err = t.isApplied(ctx, t.rows(), d)
	}
	return err
}

// isApplied asks the fence, which records a new event as applied unless the caller rolls back.
func (a *applier) isApplied(ctx context.Context, tx outbox.Tx, d *delivery) (bool, error) {
	fresh, err := a.Fence.Apply(ctx, tx, d.record, doNothing)
	if inbox.Refused(err) {
		return false, nil
	}
	return !fresh, err
}

func doNothing(context.Context) error { return nil }

// remembers reports whether the fence knows an applied event without running the handler. A business key does not.
func (a *applier) remembers(d *delivery) bool {
	_, watermark := a.Fence.(*inbox.Watermark)
	return a.usesInbox(d) || watermark && d.hasID()
}

func (a *applier) usesInbox(d *delivery) bool {
	_, ok := a.Fence.(*inbox.Inbox)
	return ok && d.hasID()
}
