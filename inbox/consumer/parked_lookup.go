package consumer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/inbox/txn"
	"github.com/postrider/postrider/internal/kafka"
	"github.com/postrider/postrider/internal/position"
)

// mayBeParked is always true for a copy, because its key was parked by the owner of another partition.
func (a *applier) mayBeParked(d *delivery) bool {
	return !a.holds() && (d.wasParked || a.parkedIn(d.event.Topic).MayHave(inbox.KeyText(d.event.Key)))
}

// lookUpParked reports whether an original record is parked itself, or else whether the event is behind a parked one.
func (a *applier) lookUpParked(ctx context.Context, d *delivery) (parked, behind bool, err error) {
	if !a.holds() && !d.wasParked {
		if err := a.refreshParked(ctx, d.event.Topic); err != nil {
			return false, false, err
		}
	}
	if !a.mayBeParked(d) {
		return false, false, nil
	}
	err = a.pool.WithOwn(ctx, func(db *txn.Own) error {
		id, _, err := a.findParked(ctx, db, a.parked.own, a.Group, d.id)
		d.hasRow = id != ""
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
	key := d.parkedKey()
	switch {
	case len(d.event.Key) == 0 || a.OnFailure != Park && d.wasParked:
		return false, nil
	case !d.wasParked:
		return a.isBlocked(ctx, db, a.parked.any, a.Group, key[0], key[1], d.id)
	case !d.hasRow:
		return a.isBlocked(ctx, db, a.parked.earlier, a.Group, key[0], key[1], d.id, d.event.Partition, d.event.Offset)
	}
	for {
		first, err := a.parkedOrder.First(key, func(limit int) ([]string, error) {
			return readTexts(db.QueryContext(ctx, a.parked.order+strconv.Itoa(limit), a.Group, key[0], key[1]))
		})
		if err != nil {
			return false, fmt.Errorf("read %s: %w", a.ParkedTable, err)
		} else if first == "" || first == d.id {
			return false, nil
		}
		if blocks, err := a.isBlocked(ctx, db, a.parked.own, a.Group, first); blocks || err != nil {
			return blocks, err
		}
		a.parkedOrder.Drop(key, first)
	}
}

// isBlocked runs a query for one row of a key, until it finds none or one whose event is not in the inbox.
func (a *applier) isBlocked(ctx context.Context, db *txn.Own, query string, args ...any) (bool, error) {
	for {
		id, applied, err := a.findParked(ctx, db, query, args...)
		if err != nil || !applied {
			return id != "", err
		}
		if err := a.removeApplied(ctx, db, id); err != nil {
			return false, err
		}
	}
}

// findParked returns the id of a query's row, or "" if there is none, and whether the inbox has its event.
func (a *applier) findParked(ctx context.Context, db *txn.Own, query string, args ...any) (id string, applied bool, err error) {
	rows, err := db.QueryContext(ctx, query, args...)
	if err == nil {
		defer rows.Close()
		if rows.Next() {
			err = rows.Scan(&id, &applied)
		}
		err = cmp.Or(err, rows.Err())
	}
	if err != nil {
		return "", false, fmt.Errorf("look up event in %s: %w", a.ParkedTable, err)
	}
	return id, applied, nil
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
