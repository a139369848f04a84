package consumer

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/backlog"
	"github.com/postrider/postrider/internal/inbox/txn"
	"github.com/postrider/postrider/internal/kafka"
)

// parkedIn returns what this member remembers of a topic's parked keys.
func (a *applier) parkedIn(topic string) *backlog.ParkedKeys {
	keys, found := a.parkedByTopic.Load(topic)
	if !found {
		keys, _ = a.parkedByTopic.LoadOrStore(topic, &backlog.ParkedKeys{})
	}
	return keys.(*backlog.ParkedKeys)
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
		err = a.pool.WithOwn(ctx, func(db *txn.Own) error { return a.removeApplied(ctx, db, applied[i]) })
	}
	if err != nil {
		return err
	}
	return a.parkedIn(topic).Load(func() ([]string, error) { return a.parkedKeys(ctx, topic) })
}

// freeKeys makes one lookup for a batch's keys in each topic that has too many parked ones to remember, and returns those
// that have no row. If that fails, each event looks for itself.
func (a *applier) freeKeys(runs []kafka.Run) (free map[[2]string]bool) {
	asked := map[string][]string{}
	for _, r := range runs {
		if topic := r.From.At.Topic; a.parkedIn(topic).Overflows() {
			asked[topic] = append(asked[topic], inbox.KeyText(r.Deliveries[0].Record.Key))
		}
	}
	if len(asked) == 0 {
		return nil
	}
	free = map[[2]string]bool{}
	a.noticeOutage(runs[0].From.Ctx, a.pool.Run(runs[0].From.Ctx, nil, func(ctx context.Context, _ *txn.Tx) error {
		for topic, keys := range asked {
			parked, err := a.parkedAmong(ctx, topic, keys)
			if err != nil {
				return err
			}
			for _, key := range keys {
				free[[2]string{topic, key}] = !slices.Contains(parked, key)
			}
		}
		return nil
	}))
	return free
}

// parkedAmong returns those of the keys that have a row. The empty one stands for events without a key.
func (a *applier) parkedAmong(ctx context.Context, topic string, keys []string) ([]string, error) {
	if err := a.refreshParked(ctx, topic); err != nil { // Only that ends the overflow.
		return nil, err
	}
	args, condition := []any{a.Group, topic}, "record_key IN (?"+strings.Repeat(", ?", len(keys)-1)+")"
	for _, key := range keys {
		args = append(args, key)
	}
	if slices.Contains(keys, "") {
		condition += " OR record_key IS NULL"
	}
	return a.readParked(ctx, "SELECT DISTINCT record_key FROM "+a.parked.name+numbered(a.Dialect, " WHERE consumer_group = ? AND topic = ? AND ("+condition+")"), args...)
}

func (a *applier) refreshParked(ctx context.Context, topic string) error {
	return a.parkedIn(topic).Refresh(func() ([]string, error) { return a.parkedKeys(ctx, topic) })
}

// removeApplied deletes a row that was left by a member that applied its event without knowing of it.
func (a *applier) removeApplied(ctx context.Context, db *txn.Own, id string) error {
	if _, err := db.ExecContext(ctx, a.parked.remove, a.Group, id); err != nil {
		return fmt.Errorf("remove an applied event from %s: %w", a.ParkedTable, err)
	}
	return nil
}

func (a *applier) readParked(ctx context.Context, query string, args ...any) ([]string, error) {
	values, err := a.readOwn(ctx, query, args...)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", a.ParkedTable, err)
	}
	return values, nil
}

// readTexts returns the first column of a query's result.
func readTexts(rows *sql.Rows, err error) (values []string, _ error) {
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var value sql.NullString
	columns, err := rows.Columns()
	targets := []any{&value}
	for len(targets) < len(columns) {
		targets = append(targets, new(any))
	}
	for err == nil && rows.Next() {
		err = rows.Scan(targets...)
		values = append(values, value.String)
	}
	return values, cmp.Or(err, rows.Err())
}
