package consumer

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/outbox"
)

// maxParkedKeys bounds the keys that a partition keeps in memory; above it the table is asked for each
// event.
const maxParkedKeys = 10_000

// parkedTable knows the statements for the table of parked events: those that went to a retry topic or
// to the dead letters and are not applied.
type parkedTable struct {
	insert, remove, own, any, earlier, keys, release string
}

func newParkedTable(d outbox.Dialect, name string) parkedTable {
	quoted, _ := d.QuoteTable(name)
	bind := func(query string) string {
		query = strings.ReplaceAll(query, "TABLE", quoted)
		if d != outbox.Postgres {
			return query
		}
		for n := 1; strings.Contains(query, "?"); n++ {
			query = strings.Replace(query, "?", "$"+strconv.Itoa(n), 1)
		}
		return query
	}
	conflict := " ON CONFLICT (consumer_group, event_id) DO NOTHING"
	if d == outbox.MySQL || d == outbox.MariaDB {
		conflict = " ON DUPLICATE KEY UPDATE consumer_group = consumer_group"
	}
	const ofKey = "SELECT 1 FROM TABLE WHERE consumer_group = ? AND topic = ? AND record_key = ? AND event_id <> ?"
	return parkedTable{
		insert: bind("INSERT INTO TABLE (consumer_group, event_id, topic, record_key, kafka_partition, kafka_offset)" +
			" VALUES (?, ?, ?, ?, ?, ?)" + conflict),
		remove:  bind("DELETE FROM TABLE WHERE consumer_group = ? AND event_id = ?"),
		release: bind("DELETE FROM TABLE WHERE consumer_group = ? AND topic = ? AND record_key = ? AND kafka_partition = ? AND kafka_offset < ?"),
		own:     bind("SELECT 1 FROM TABLE WHERE consumer_group = ? AND event_id = ?"),
		any:     bind(ofKey + " LIMIT 1"),
		earlier: bind(ofKey + " AND kafka_partition = ? AND kafka_offset < ? LIMIT 1"),
		keys: bind("SELECT DISTINCT record_key FROM TABLE WHERE consumer_group = ? AND topic = ? LIMIT " +
			strconv.Itoa(maxParkedKeys+1)),
	}
}

// parkedKeys are the keys of a topic of which something is parked, as known by the partition's owner,
// who alone adds to them. Others may take rows away, so a key found here is looked up again.
type parkedKeys struct {
	ask  bool // too many to keep, or the events are not the owner's
	keys map[string]struct{}
}

func (k *parkedKeys) has(key string) bool {
	_, found := k.keys[key]
	return found || k.ask
}

// loadParked reads the keys of a topic.
func (c *Consumer) loadParked(ctx context.Context, topic string) (parkedKeys, error) {
	ctx, cancel := context.WithTimeout(ctx, ownWorkTimeout)
	defer cancel()
	known := parkedKeys{keys: map[string]struct{}{}}
	rows, err := c.o.DB.QueryContext(ctx, c.parked.keys, c.o.Group, topic)
	if err != nil {
		return known, fmt.Errorf("read %s: %w", c.o.ParkedTable, err)
	}
	defer rows.Close()
	for rows.Next() {
		var key sql.NullString // NULL: events without a key
		if err := rows.Scan(&key); err != nil {
			return known, fmt.Errorf("read %s: %w", c.o.ParkedTable, err)
		}
		known.keys[key.String] = struct{}{}
	}
	if len(known.keys) > maxParkedKeys {
		known = parkedKeys{ask: true}
	}
	return known, rows.Err()
}

// standing says what the table knows about an event.
type standing int

const (
	clear  standing = iota // nothing is in its way
	parked                 // it is parked itself
	behind                 // an earlier event of its key is
)

// standingOf looks an event up. Only one that comes from its origin can be found parked: one that
// comes from a retry topic or a replay is there to be handled.
func (c *Consumer) standingOf(ctx context.Context, p *partition, j *job) (standing, error) {
	key := inbox.KeyText(j.event.Key)
	if j.drop || !p.mayBeParked(key) {
		return clear, nil
	}
	exists := func(query string, args ...any) (bool, error) {
		var one int
		err := c.o.DB.QueryRowContext(ctx, query, args...).Scan(&one)
		if err == nil || errors.Is(err, sql.ErrNoRows) {
			return err == nil, nil
		}
		return false, trouble("look up event in "+c.o.ParkedTable, err)
	}
	if !j.back {
		if found, err := exists(c.parked.own, c.o.Group, j.id); err != nil || found {
			if j.back = found && !c.remembers(j); !j.back {
				return parked, err
			}
		}
	}
	if len(j.event.Key) == 0 || c.o.OnFailure != Park && j.back {
		return clear, nil
	}
	query, args := c.parked.any, []any{c.o.Group, j.event.Topic, key, j.id}
	if j.back {
		query, args = c.parked.earlier, append(args, j.event.Partition, j.event.Offset)
	}
	found, err := exists(query, args...)
	if err != nil || found && c.o.OnFailure == Park {
		return behind, err
	}
	if !found && !j.back { // else its own row is there still
		p.noteFree(key)
	}
	return clear, nil
}

// remembers says whether the fence can tell afterwards that the event was applied. A business key cannot, since only the
// handler's own INSERT runs into it, and where an event has no id there is no fence. Of another's fence nothing is known.
func (c *Consumer) remembers(j *job) bool {
	switch c.fence.(type) {
	case *inbox.Inbox, *inbox.Watermark:
		return !j.pass()
	}
	return false
}

// park notes that an event is in another topic, not applied. By the time it comes to that the event may
// have been applied from there: then it is not parked, since nobody would ever end it. The two take the
// row of the event first and the fence second, so one of them waits for the other and sees what it did.
func (c *Consumer) park(ctx context.Context, p *partition, j *job, l *letter) error {
	if l.noted {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, ownWorkTimeout)
	defer cancel()
	tx := &transaction{o: &c.o, ctx: ctx}
	if err := tx.begin(); err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	if err := c.occupy(ctx, tx.tx, j); err != nil {
		return err
	}
	if applied, err := c.isApplied(ctx, tx.tx, j); err != nil || applied {
		return err
	}
	if err := tx.Commit(); err != nil {
		return trouble("commit transaction", err)
	}
	l.noted = true
	p.noteParked(inbox.KeyText(j.event.Key))
	return nil
}

// occupy takes the event's row, there or not.
func (c *Consumer) occupy(ctx context.Context, tx *sql.Tx, j *job) error {
	key := inbox.KeyText(j.event.Key)
	_, err := tx.ExecContext(ctx, c.parked.insert, c.o.Group, j.id, j.event.Topic,
		sql.NullString{String: key, Valid: key != ""}, j.event.Partition, j.event.Offset)
	if err != nil {
		return trouble("record parked event in "+c.o.ParkedTable, err)
	}
	return nil
}

// isApplied asks the fence and takes the question back.
func (c *Consumer) isApplied(ctx context.Context, tx *sql.Tx, j *job) (bool, error) {
	if !c.remembers(j) {
		return false, nil
	}
	if _, err := tx.ExecContext(ctx, "SAVEPOINT "+savepoint); err != nil {
		return false, trouble("set savepoint", err)
	}
	fresh, err := c.fence.Apply(ctx, tx, j.record, func(context.Context) error { return nil })
	if err != nil && !inbox.Refused(err) {
		return false, trouble("check whether the event was applied", err)
	}
	if _, err := tx.ExecContext(ctx, "ROLLBACK TO SAVEPOINT "+savepoint); err != nil {
		return false, trouble("roll back to savepoint", err)
	}
	return !fresh && err == nil, nil
}

// unpark ends an event's parking, in the transaction that applies it.
func (c *Consumer) unpark(ctx context.Context, tx *sql.Tx, j *job) error {
	if err := c.occupy(ctx, tx, j); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, c.parked.remove, c.o.Group, j.id); err != nil {
		return trouble("remove parked event from "+c.o.ParkedTable, err)
	}
	return nil
}

// release gives up on the events that block a key, for an operator who cannot reach this database.
func (c *Consumer) release(ctx context.Context, tx *sql.Tx, j *job) error {
	e := &j.event
	if _, err := tx.ExecContext(ctx, c.parked.release, c.o.Group, e.Topic, inbox.KeyText(e.Key), e.Partition, e.Offset); err != nil {
		return trouble("remove parked events from "+c.o.ParkedTable, err)
	}
	return nil
}

// forgo notes a discarded event as if it were applied, so that it is not when it is read again: an older event may still hold
// the group's offset before it. A watermark would forgo older events too, which a person may want to replay.
func (c *Consumer) forgo(ctx context.Context, tx *sql.Tx, j *job) error {
	table, notes := c.fence.(*inbox.Inbox)
	if !notes || j.pass() {
		return nil
	}
	_, err := table.Apply(ctx, tx, j.record, func(context.Context) error { return nil })
	if err != nil && !inbox.Refused(err) {
		return trouble("record discarded event", err)
	}
	return nil
}

func (p *partition) mayBeParked(key string) bool {
	if p.c.o.holds() {
		return false // nothing ever is
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.parked.has(key)
}

func (p *partition) noteParked(key string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.parked.ask {
		return
	}
	if p.parked.keys[key] = struct{}{}; len(p.parked.keys) > maxParkedKeys {
		p.parked = parkedKeys{ask: true}
	}
}

// noteFree forgets a key of which nothing is parked. Keyless events are never noted free: each stands
// for itself.
func (p *partition) noteFree(key string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.parked.keys, key)
}
