package consumer

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/postrider/postrider/inbox/consumer/internal/keyqueue"
)

// parkedIn returns what this member remembers of a topic's parked keys.
func (a *applier) parkedIn(topic string) *keyqueue.ParkedKeys {
	keys, found := a.parkedByTopic.Load(topic)
	if !found {
		keys, _ = a.parkedByTopic.LoadOrStore(topic, &keyqueue.ParkedKeys{})
	}
	return keys.(*keyqueue.ParkedKeys)
}

// parkedKeys returns a topic's parked keys, and at most one more than a member remembers.
func (a *applier) parkedKeys(ctx context.Context, topic string) ([]string, error) {
	if a.holds() {
		return nil, nil
	}
	return a.readParked(ctx, a.parked.keys, a.Group, topic)
}

// loadParked prepares a topic for a new partition.
func (a *applier) loadParked(ctx context.Context, topic string) error {
	if a.holds() {
		return nil
	}
	applied, err := a.readParked(ctx, a.parked.applied, a.Group, topic)
	for i := 0; i < len(applied) && err == nil; i++ {
		err = a.removeApplied(ctx, applied[i])
	}
	if err != nil {
		return err
	}
	return a.parkedIn(topic).Load(func() ([]string, error) { return a.parkedKeys(ctx, topic) })
}

// isBlocked runs a query for one row of a key, until it finds none or one whose event is not in the inbox.
func (a *applier) isBlocked(ctx context.Context, query string, args ...any) (bool, error) {
	for {
		var id string
		var applied bool
		switch err := a.DB.QueryRowContext(ctx, query, args...).Scan(&id, &applied); {
		case errors.Is(err, sql.ErrNoRows):
			return false, nil
		case err != nil:
			return false, fmt.Errorf("look up event in %s: %w", a.ParkedTable, err)
		case !applied:
			return true, nil
		}
		if err := a.removeApplied(ctx, id); err != nil {
			return false, err
		}
	}
}

// removeApplied deletes a row that was left by a member that applied its event without knowing of it.
func (a *applier) removeApplied(ctx context.Context, id string) error {
	tx, err := a.DB.BeginTx(ctx, nil) // The pool may have autocommit off.
	if err == nil {
		defer func() { _ = tx.Rollback() }()
		if _, err = tx.ExecContext(ctx, a.parked.remove, a.Group, id); err == nil {
			err = tx.Commit()
		}
	}
	if err != nil {
		return fmt.Errorf("remove an applied event from %s: %w", a.ParkedTable, err)
	}
	return nil
}

func (a *applier) readParked(ctx context.Context, query string, args ...any) ([]string, error) {
	values, err := readTexts(a.DB.QueryContext(ctx, query, args...))
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", a.ParkedTable, err)
	}
	return values, nil
}

// readTexts takes the result of a query for one column.
func readTexts(rows *sql.Rows, err error) (values []string, _ error) {
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for err == nil && rows.Next() {
		var value sql.NullString
		err = rows.Scan(&value)
		values = append(values, value.String)
	}
	return values, cmp.Or(err, rows.Err())
}
