package consumer

import (
	"context"
	"errors"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/inbox/txn"
	"github.com/postrider/postrider/internal/kafka"
	"github.com/postrider/postrider/internal/position"
)

// mayBeParked is always true for a failed event's copy, because its key was parked by the owner of another partition.
func (a *applier) mayBeParked(d *delivery) bool {
	return !a.holds() && (d.wasParked || a.parkedIn(d.event.Topic).MayHave(inbox.KeyText(d.event.Key), d.fetched))
}

// lookUpParked reports whether an original record is parked itself, or else whether the event is behind a parked one.
func (a *applier) lookUpParked(ctx context.Context, d *delivery) (parked, behind bool, err error) {
	if !a.holds() && !d.wasParked {
		if err := a.refreshParked(ctx, d.event.Topic, d.fetched); err != nil {
			return false, false, err
		}
	}
	if !a.mayBeParked(d) {
		return false, false, nil
	}
	d.wasParked = d.wasParked || d.backfilled
	err = a.pool.WithOwn(ctx, func(db *txn.Own) (err error) {
		d.hasRow, err = a.parked.Has(ctx, db, d.id)
		if parked = d.hasRow && !d.wasParked && a.remembers(d); err != nil || parked {
			return err
		}
		d.wasParked = d.wasParked || d.hasRow // Its row may have no copy; see forward.
		behind, err = a.isBehind(ctx, db, d)
		return err
	})
	return parked && err == nil, behind && a.OnFailure == Park, err
}

// isBehind goes by the time of parking where it can, because offsets have no order across partitions or recreated topics.
func (a *applier) isBehind(ctx context.Context, db *txn.Own, d *delivery) (bool, error) {
	key, row := d.parkedKey(), d.parkedRow()
	switch {
	case len(d.event.Key) == 0 || a.OnFailure != Park && d.wasParked:
		return false, nil
	case !d.wasParked:
		return a.parked.OtherBlocks(ctx, db, row)
	case !d.hasRow:
		return a.parked.EarlierBlocks(ctx, db, row)
	}
	for {
		first, err := a.parkedOrder.First(key, func(limit int) ([]string, error) { return a.parked.Order(ctx, db, row, limit) })
		if err != nil || first == "" || first == d.id {
			return false, err
		}
		if blocks, err := a.parked.Blocks(ctx, db, first); blocks || err != nil {
			return blocks, err
		}
		a.parkedOrder.Drop(key, first)
	}
}

var errAwaitsOriginal = errors.New("this database has not yet read as far as the replay's original")

// awaitsOriginal reports whether a replay or a retry's copy must wait in place. It follows lookUpParked.
func (a *applier) awaitsOriginal(ctx context.Context, d *delivery, positions kafka.Rows) bool {
	if !a.isOwnTopic(d.from.At.Topic) {
		return false
	}
	replay := position.Replay{HasKey: len(d.event.Key) > 0, HasRow: d.hasRow, Skipped: d.skipped, Discard: d.discard, Backfilled: d.backfilled,
		Offset: d.event.Offset}
	return a.member.ReplayWaits(ctx, replay, kafka.TopicPartition{Topic: d.event.Topic, Partition: d.event.Partition}, positions)
}
