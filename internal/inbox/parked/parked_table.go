// Package parked has the statements for the table of unapplied events that are in a retry or dead-letter topic.
package parked

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/postrider/postrider/internal/backlog"
	"github.com/postrider/postrider/internal/inbox/txn"
	"github.com/postrider/postrider/outbox"
)

// Table is one group's part of the table.
type Table struct {
	Quoted string // The table's name in SQL.

	pool        *txn.Pool
	name, group string

	insert, remove, own, any, earlier, order, keys, applied, release string
}

// Row is a parked event. Its Key is empty if it has none.
type Row struct {
	ID, Topic, Key string
	Partition      int32
	Offset         int64
}

// New takes the name of the inbox's table if that is the standard one, and otherwise "".
func New(pool *txn.Pool, group, name, inbox string) *Table {
	d := pool.Dialect
	quoted, _ := d.QuoteTable(name)
	events, _ := d.QuoteTable(inbox)
	// Only the libraries for Python and Spring have left rows of applied events, and they know only the standard inbox.
	applied := "1 = 0"
	if inbox != "" {
		applied = "EXISTS (SELECT 1 FROM INBOX e WHERE e.consumer_group = p.consumer_group AND e.event_id = p.event_id)"
	}
	names := strings.NewReplacer("TABLE", quoted, "INBOX", events)
	bind := func(query string) string { return names.Replace(txn.Numbered(d, query)) }
	conflict := " ON CONFLICT (consumer_group, event_id) DO NOTHING"
	if d == outbox.MySQL || d == outbox.MariaDB {
		conflict = " ON DUPLICATE KEY UPDATE consumer_group = consumer_group"
	}
	ofKey := "SELECT event_id, " + applied + " FROM TABLE p WHERE consumer_group = ? AND topic = ? AND record_key = ? AND event_id <> ?"
	return &Table{
		Quoted: quoted, pool: pool, name: name, group: group,
		insert: bind("INSERT INTO TABLE (consumer_group, event_id, topic, record_key, kafka_partition, kafka_offset)" +
			" VALUES (?, ?, ?, ?, ?, ?)" + conflict),
		remove:  bind("DELETE FROM TABLE WHERE consumer_group = ? AND event_id = ?"),
		release: bind("DELETE FROM TABLE WHERE consumer_group = ? AND topic = ? AND record_key = ? AND kafka_partition = ? AND kafka_offset < ?"),
		own:     bind("SELECT event_id, " + applied + " FROM TABLE p WHERE consumer_group = ? AND event_id = ?"),
		any:     bind(ofKey + " LIMIT 1"),
		earlier: bind(ofKey + " AND kafka_partition = ? AND kafka_offset < ? LIMIT 1"),
		order: bind("SELECT event_id FROM TABLE WHERE consumer_group = ? AND topic = ? AND record_key = ? " +
			"ORDER BY parked_at, kafka_partition, kafka_offset LIMIT "),
		applied: bind("SELECT event_id FROM TABLE p WHERE consumer_group = ? AND topic = ? AND " + applied + " LIMIT 1000"),
		keys: bind("SELECT DISTINCT record_key FROM TABLE WHERE consumer_group = ? AND topic = ? LIMIT " +
			strconv.Itoa(backlog.MaxParkedKeys+1)),
	}
}

// Insert adds an event's row if it is missing, and waits for any other transaction that is changing it.
func (t *Table) Insert(ctx context.Context, tx outbox.Tx, r Row) error {
	key := sql.NullString{String: r.Key, Valid: r.Key != ""}
	return t.exec(ctx, tx, "record parked event in", t.insert, t.group, r.ID, r.Topic, key, r.Partition, r.Offset)
}

// Remove deletes an event's row.
func (t *Table) Remove(ctx context.Context, tx outbox.Tx, id string) error {
	return t.exec(ctx, tx, "remove parked events from", t.remove, t.group, id)
}

// Release deletes the rows of a key that are before this one.
func (t *Table) Release(ctx context.Context, tx outbox.Tx, r Row) error {
	return t.exec(ctx, tx, "remove parked events from", t.release, t.group, r.Topic, r.Key, r.Partition, r.Offset)
}

// RemoveApplied deletes the rows of a topic that were left by a member that applied their events without knowing of them.
func (t *Table) RemoveApplied(ctx context.Context, topic string) error {
	applied, err := t.read(ctx, t.applied, t.group, topic)
	for i := 0; i < len(applied) && err == nil; i++ {
		err = t.pool.WithOwn(ctx, func(db *txn.Own) error { return t.removeApplied(ctx, db, applied[i]) })
	}
	return err
}

func (t *Table) removeApplied(ctx context.Context, db *txn.Own, id string) error {
	if _, err := db.ExecContext(ctx, t.remove, t.group, id); err != nil {
		return fmt.Errorf("remove an applied event from %s: %w", t.name, err)
	}
	return nil
}

// Keys returns a topic's parked keys, and at most one more than a member remembers.
func (t *Table) Keys(ctx context.Context, topic string) ([]string, error) {
	return t.read(ctx, t.keys, t.group, topic)
}

// Among returns those of the keys that have a row. The empty one stands for events without a key.
func (t *Table) Among(ctx context.Context, topic string, keys []string) ([]string, error) {
	args, condition := []any{t.group, topic}, "record_key IN (?"+strings.Repeat(", ?", len(keys)-1)+")"
	for _, key := range keys {
		args = append(args, key)
	}
	if slices.Contains(keys, "") {
		condition += " OR record_key IS NULL"
	}
	return t.read(ctx, "SELECT DISTINCT record_key FROM "+t.Quoted+txn.Numbered(t.pool.Dialect, " WHERE consumer_group = ? AND topic = ? AND ("+condition+")"), args...)
}

// Order returns the ids of a key's first rows, in the order of their parking.
func (t *Table) Order(ctx context.Context, db *txn.Own, r Row, limit int) ([]string, error) {
	ids, err := txn.Texts(db.QueryContext(ctx, t.order+strconv.Itoa(limit), t.group, r.Topic, r.Key)) //nolint:rowserrcheck // Texts checks it.
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", t.name, err)
	}
	return ids, nil
}

// Has reports whether an event has a row, even if it has been applied.
func (t *Table) Has(ctx context.Context, db *txn.Own, id string) (bool, error) {
	found, _, err := t.find(ctx, db, t.own, t.group, id)
	return found != "", err
}

// Blocks reports whether an event has a row, and has not been applied.
func (t *Table) Blocks(ctx context.Context, db *txn.Own, id string) (bool, error) {
	return t.anyBlocks(ctx, db, t.own, t.group, id)
}

// OtherBlocks reports whether that holds for another event of the key.
func (t *Table) OtherBlocks(ctx context.Context, db *txn.Own, r Row) (bool, error) {
	return t.anyBlocks(ctx, db, t.any, t.group, r.Topic, r.Key, r.ID)
}

// EarlierBlocks reports whether it holds for one with a lower offset.
func (t *Table) EarlierBlocks(ctx context.Context, db *txn.Own, r Row) (bool, error) {
	return t.anyBlocks(ctx, db, t.earlier, t.group, r.Topic, r.Key, r.ID, r.Partition, r.Offset)
}

// anyBlocks runs a query for one row of a key, until it finds none or one whose event is not in the inbox.
func (t *Table) anyBlocks(ctx context.Context, db *txn.Own, query string, args ...any) (bool, error) {
	for {
		id, applied, err := t.find(ctx, db, query, args...)
		if err != nil || !applied {
			return id != "", err
		}
		if err := t.removeApplied(ctx, db, id); err != nil {
			return false, err
		}
	}
}

// find returns the id of a query's row, or "" if there is none, and whether the inbox has its event.
func (t *Table) find(ctx context.Context, db *txn.Own, query string, args ...any) (id string, applied bool, err error) {
	rows, err := db.QueryContext(ctx, query, args...)
	if err == nil {
		defer rows.Close()
		if rows.Next() {
			err = rows.Scan(&id, &applied)
		}
		err = cmp.Or(err, rows.Err())
	}
	if err != nil {
		return "", false, fmt.Errorf("look up event in %s: %w", t.name, err)
	}
	return id, applied, nil
}

func (t *Table) read(ctx context.Context, query string, args ...any) ([]string, error) {
	values, err := t.pool.ReadOwn(ctx, query, args...)
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", t.name, err)
	}
	return values, nil
}

func (t *Table) exec(ctx context.Context, tx outbox.Tx, purpose, query string, args ...any) error {
	if _, err := tx.ExecContext(ctx, query, args...); err != nil {
		return fmt.Errorf("%s %s: %w", purpose, t.name, err)
	}
	return nil
}
