package inbox

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/refusal"
	"github.com/postrider/postrider/outbox"
)

// ErrBeforeHorizon is what errors.Is finds when a record is older than what the inbox still remembers, so
// that nothing tells whether its event was applied. The note is not made. Repeating the call cannot help: a
// person compares with the database and decides.
var ErrBeforeHorizon = refusal.New("event is older than the inbox's horizon")

const (
	// MinAge is the least age at which Prune deletes a note.
	MinAge = time.Hour

	// surelyNewer is the age up to which a record cannot be from before a horizon, which saves the look. It
	// leaves half of MinAge for what the consumer's clock is behind those of the database and of Kafka.
	surelyNewer = MinAge / 2

	// aheadAtMost is how far the clock that gave a record its timestamp may be ahead of the database's: by that
	// much a note may be older than its record seems.
	aheadAtMost = 5 * time.Minute
)

// horizon knows the statements around what has been pruned.
type horizon struct {
	dialect outbox.Dialect
	name    string // as the options give it; "": none, then nothing is pruned
	quoted  string
}

// horizonBeside names the product's own table in the schema of the inbox table, when that is the product's
// own too.
func horizonBeside(inboxTable string) string {
	parts, err := outbox.SplitTable(inboxTable)
	if err != nil || parts[len(parts)-1] != ownTable {
		return ""
	}
	parts[len(parts)-1] = ownHorizon
	for i, part := range parts[:len(parts)-1] {
		parts[i] = `"` + strings.ReplaceAll(part, `"`, `""`) + `"`
	}
	return strings.Join(parts, ".")
}

// takeBack returns the statement that deletes a note just made when its record is from before the horizon.
// So the row count is the answer, which every kind of transaction gives, and the note is gone with it.
//
// The race with Prune: it commits the horizon before it deletes a note. Whoever finds no note and so makes
// one reads the horizon after that, in a statement of its own: under READ COMMITTED by a new snapshot, under
// MySQL's REPEATABLE READ by a locking read, which sees the newest. On PostgreSQL above READ COMMITTED the
// horizon of a Prune that began after the transaction is not seen.
func (h *horizon) takeBack(t *table) string {
	arg := func(n int) string {
		if h.dialect == outbox.Postgres {
			return fmt.Sprintf("$%d", n)
		}
		return "?"
	}
	quoted, _ := t.dialect.QuoteTable(t.name)
	where := ""
	for n, column := range t.key() {
		where += t.dialect.QuoteIdent(column) + " = " + arg(n+1) + " AND "
	}
	n := len(t.key())
	return "DELETE FROM " + quoted + " WHERE " + where + "EXISTS (SELECT 1 FROM " + h.quoted +
		" WHERE consumer_group = " + arg(n+1) + " AND horizon > " + h.time(arg(n+2)) + ")"
}

// time reads a parameter that stamp has written.
func (h *horizon) time(arg string) string {
	switch h.dialect {
	case outbox.Postgres:
		return arg + "::timestamptz"
	case outbox.SQLite:
		return arg
	}
	return "CAST(" + arg + " AS DATETIME(6))"
}

// stamp writes a time in UTC as the database compares it; drivers have no common form.
func (h *horizon) stamp(t time.Time) string {
	switch h.dialect {
	case outbox.Postgres:
		return t.UTC().Format("2006-01-02T15:04:05.000000Z")
	case outbox.SQLite:
		return t.UTC().Format("2006-01-02T15:04:05.000Z")
	}
	return t.UTC().Format("2006-01-02 15:04:05.000000")
}

// refuseOld takes a note back that was made for a record from before the horizon.
func (b *Inbox) refuseOld(ctx context.Context, tx outbox.Tx, r Record) error {
	from, age, known := b.since(r)
	if b.takeBack == "" || !known || age < surelyNewer {
		return nil
	}
	args := append(b.table.args(b.group, r.EventID), b.horizonGroup(), b.horizon.stamp(from))
	result, err := tx.ExecContext(ctx, b.takeBack, args...)
	if err != nil {
		return fmt.Errorf("compare record with %s: %w", b.horizon.name, b.explain(err))
	}
	rows, err := result.RowsAffected()
	if err != nil {
		return fmt.Errorf("compare record with %s: read rows affected: %w", b.horizon.name, err)
	}
	if rows == 0 {
		return nil
	}
	if from.Unix() < 0 && r.Time.IsZero() {
		return fmt.Errorf("%w, or may be: group %s's rows are pruned from %s, and the event has no time; call Apply with Record.Time instead of Once",
			ErrBeforeHorizon, b.group, b.table.name)
	}
	var scheduled string
	if b.table.day != "" {
		scheduled = "\nthe age is that of the event id; give a scheduled event an id with its due time, as outbox.NewIDAt does"
	}
	return fmt.Errorf("%w: %s is %s old, and group %s's rows of that age were pruned from %s; "+
		"check in the database whether it was applied, or set Options.ApplyBeforeHorizon to apply such events, possibly for the second time%s",
		ErrBeforeHorizon, r.place(), age.Round(time.Minute), b.group, b.table.name, scheduled)
}

// horizonGroup is whose horizon holds for this inbox.
func (b *Inbox) horizonGroup() string {
	if b.table.day != "" {
		return everyGroup
	}
	return b.group
}

// refuseOldest does for a set what refuseOld does for one event: when the oldest that was new is not from
// before the horizon none is.
func (b *Inbox) refuseOldest(ctx context.Context, tx outbox.Tx, records []Record, fresh []bool) error {
	if i := b.oldest(records, fresh); i >= 0 {
		return b.refuseOld(ctx, tx, records[i])
	}
	return nil
}

// oldest finds the record whose event may have been noted first, of those that have a time: among the marked ones, or among
// all without marks. It returns -1 when there is none.
func (b *Inbox) oldest(records []Record, marked []bool) int {
	oldest := -1
	var since time.Time
	for i := range records {
		if from, _, known := b.since(records[i]); known && (marked == nil || marked[i]) && (oldest < 0 || from.Before(since)) {
			oldest, since = i, from
		}
	}
	return oldest
}
