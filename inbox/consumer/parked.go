package consumer

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/backlog"
	"github.com/postrider/postrider/internal/base/shellquote"
	"github.com/postrider/postrider/outbox"
)

// parkedTable holds the statements for the table of unapplied events that are in a retry or dead-letter topic.
type parkedTable struct {
	name, insert, remove, own, any, earlier, order, keys, applied, release string
}

func newParkedTable(o *Options) parkedTable {
	d := o.Dialect
	quoted, _ := d.QuoteTable(o.ParkedTable)
	events, _ := d.QuoteTable(o.Inbox.Table)
	// Only the libraries for Python and Spring have left rows of applied events, and they know only the standard inbox.
	applied := "1 = 0"
	if o.standardInbox {
		applied = "EXISTS (SELECT 1 FROM INBOX e WHERE e.consumer_group = p.consumer_group AND e.event_id = p.event_id)"
	}
	names := strings.NewReplacer("TABLE", quoted, "INBOX", events)
	bind := func(query string) string { return names.Replace(numbered(d, query)) }
	conflict := " ON CONFLICT (consumer_group, event_id) DO NOTHING"
	if d == outbox.MySQL || d == outbox.MariaDB {
		conflict = " ON DUPLICATE KEY UPDATE consumer_group = consumer_group"
	}
	ofKey := "SELECT event_id, " + applied + " FROM TABLE p WHERE consumer_group = ? AND topic = ? AND record_key = ? AND event_id <> ?"
	return parkedTable{
		name: quoted,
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

// numbered turns each ? into the dialect's placeholder.
func numbered(d outbox.Dialect, query string) string {
	if d != outbox.Postgres {
		return query
	}
	parts := strings.Split(query, "?")
	for n := 1; n < len(parts); n++ {
		parts[n] = "$" + strconv.Itoa(n) + parts[n]
	}
	return strings.Join(parts, "")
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
	case err == nil && d.wasParked && !t.member.IsSource(d.event.Topic) && !t.isOwnTopic(d.event.Topic):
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

// dateCopy sets the time that is compared with the inbox's horizon. A copy's own timestamp would make an event whose inbox
// row was pruned look new. But one that was new when it was parked, and still is parked, cannot have been applied.
func (a *applier) dateCopy(d *delivery) {
	if d.wasParked && d.parkedAsNew && d.hasRow && a.usesInbox(d) {
		d.record.Time = time.Now()
	} else if d.wasParked {
		d.record.Time = d.originTime
	}
}

// insertParked adds an event's row if it is missing, and waits for any other transaction that is changing it.
func (a *applier) insertParked(ctx context.Context, tx outbox.Tx, d *delivery) error {
	key := sql.NullString{String: inbox.KeyText(d.event.Key)}
	key.Valid = key.String != ""
	if _, err := tx.ExecContext(ctx, a.parked.insert, a.Group, d.id, d.event.Topic, key, d.event.Partition, d.event.Offset); err != nil {
		return fmt.Errorf("record parked event in %s: %w", a.ParkedTable, err)
	}
	return nil
}

// unpark ends an event's parking, in the transaction that applies or discards it.
func (t *attempt) unpark(ctx context.Context, d *delivery) error {
	if t.holds() { // It parks nothing, and may have no such table.
		return nil
	}
	purpose := "remove parked events from " + t.ParkedTable
	if e := &d.event; d.release {
		return t.exec(ctx, purpose, t.parked.release, t.Group, e.Topic, inbox.KeyText(e.Key), e.Partition, e.Offset)
	}
	err := t.insertParked(ctx, t.rows(), d)
	if err == nil {
		err = t.exec(ctx, purpose, t.parked.remove, t.Group, d.id)
	}
	if ids := t.markers(batch{d}); err == nil && d.discard && len(ids) > 0 {
		err = t.exec(ctx, purpose, t.deleteMarkers(ids))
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
