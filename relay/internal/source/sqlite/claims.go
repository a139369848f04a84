package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/scan"
)

// claimRows looks before it takes the write lock, so that an idle relay keeps no writer waiting.
func (s *tableDriver) claimRows(ctx context.Context, f event.Fetch) (got event.Fetched, err error) {
	if _, err := s.reindex(ctx, false); err != nil {
		return got, err
	}
	t := &s.layout().scan
	if due, more, err := s.Peek(ctx, &s.scanDB, t, f); err != nil || !due {
		return event.Fetched{More: more}, err
	}
	tx, err := s.write.BeginTx(ctx, nil)
	if err != nil {
		return got, err
	}
	defer func() { _ = tx.Rollback() }()
	due, err := s.Scanner.Fetch(ctx, tx, t, f)
	if err != nil || len(due.Events) == 0 {
		return due, err
	}
	got.More = due.More
	if err := s.claim(ctx, tx, due.Events, &got); err != nil {
		return got, err
	}
	return got, tx.Commit()
}

// claim writes SENDING and the time of the claim, which is its token. It adds the events that it has claimed to got.
func (s *tableDriver) claim(ctx context.Context, tx *sql.Tx, due []*event.Event, got *event.Fetched) error {
	l := s.layout()
	var token string
	var stamp any
	var version int64
	at := l.clocks[l.ClaimColumn()].at("'now'", "")
	if err := tx.QueryRowContext(ctx, fmt.Sprintf("SELECT %[1]s, CAST(%[1]s AS TEXT), data_version FROM pragma_data_version", at)).Scan(&stamp, &token, &version); err != nil {
		return err
	}
	sets := fmt.Sprintf("%s = %s, %s = ?1", col(l.cols.Status), lit(l.Values.Sending), col(l.ClaimColumn()))
	if l.own {
		sets += ", " + col(l.cols.NextRetryAt) + " = ?1" // where the index of abandoned rows looks
	}
	update := func(evs []*event.Event) error {
		ids := make([]event.RowID, len(evs))
		for i, e := range evs {
			ids[i] = e.Row
		}
		_, err := tx.ExecContext(ctx, fmt.Sprintf("UPDATE %s SET %s WHERE rowid IN (%s)", l.table, sets, list(ids)), stamp)
		return err
	}
	return l.Claims.Claim(due, func(part []*event.Event) error {
		if _, err := tx.ExecContext(ctx, "SAVEPOINT claim"); err != nil { // RAISE(FAIL) keeps part of a statement
			return err
		}
		err := update(part)
		if err == nil {
			scan.Claimed(got, part, token)
			return nil
		}
		rejected := event.AsRejected(settleError(err, true))
		if rejected == nil {
			return err
		}
		if _, err := tx.ExecContext(ctx, "ROLLBACK TO claim"); err != nil { // RAISE(ROLLBACK) has ended the transaction
			if err := beginAgain(ctx, tx, version); err != nil {
				return err
			}
			if err := update(got.Events); err != nil {
				return err
			}
		}
		return rejected
	})
}

// beginAgain replaces a transaction that a trigger rolled back, provided that what it read is still current.
func beginAgain(ctx context.Context, tx *sql.Tx, version int64) error {
	if _, err := tx.ExecContext(ctx, "BEGIN IMMEDIATE"); err != nil {
		return err
	}
	var now int64
	if err := tx.QueryRowContext(ctx, "PRAGMA data_version").Scan(&now); err != nil || now == version {
		return err
	}
	return errors.New("a trigger rolled back the claim")
}
