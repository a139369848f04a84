package inbox

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/postrider/postrider/internal/base/refusal"
	"github.com/postrider/postrider/outbox"
)

// ErrEventID is what errors.Is finds when an event id cannot be recorded at all: empty, too long
// for the column, or not text. The transaction is as it was. Repeating the call cannot help.
var ErrEventID = refusal.New("event id cannot be recorded")

// ErrForeignGroup is what errors.Is finds when another group has taken the event in a table whose
// key is the event id alone (Options.EventIDAlone).
var ErrForeignGroup = errors.New("event was already recorded by another consumer group")

// ErrNoUniqueKey is what errors.Is finds when the unique key that a fence relies on is not there, so that
// the database would not notice a repetition.
var ErrNoUniqueKey = errors.New("no unique key to detect duplicates")

// Inbox remembers for one consumer group which events it has applied. It holds no connection and is
// safe for use by many goroutines.
type Inbox struct {
	table    table
	group    string
	maxID    int
	err      error
	insert   string
	claim    string
	checkOwn string // finds the group's own row, "" where the key holds the group
	horizon  horizon
	takeBack string // undoes the note of a record from before the horizon, "" where all records pass
}

// New returns the inbox of one consumer group. Wrong options do not panic: Err reports them, all at
// once, and every Once returns them without touching the transaction.
func New(dialect outbox.Dialect, group string, options Options) *Inbox {
	options = options.withDefaults()
	if err := options.check(dialect, group); err != nil {
		return &Inbox{err: fmt.Errorf("configure inbox: %w", err)}
	}
	b := &Inbox{table: newTable(dialect, options), group: group, maxID: options.MaxEventIDLength}
	b.insert, b.claim = b.table.insert(), b.table.claim()
	if options.EventIDAlone {
		b.checkOwn = b.table.selectOwn()
	}
	b.horizon = horizon{dialect: dialect, name: options.HorizonTable}
	if options.HorizonTable != "" {
		b.horizon.quoted, _ = dialect.QuoteTable(options.HorizonTable)
		if !options.ApplyBeforeHorizon {
			b.takeBack = b.horizon.takeBack(&b.table)
		}
	}
	return b
}

// Err reports what is wrong with the arguments given to New, nil when nothing is.
func (b *Inbox) Err() error { return b.err }

// Group returns the consumer group.
func (b *Inbox) Group() string { return b.group }

// Once notes the event within tx and calls handle when the group had not noted it before; fresh
// tells. A duplicate is no error, handle is not called, and the transaction stays usable on every
// database. While another transaction that notes the same event is open, Once waits for its end.
//
// Once fails with ErrBeforeHorizon for every new event of a group that has been pruned. Use Apply there.
//
// After an error, handle's included, the caller rolls back (to a savepoint set before Once, or
// altogether): the note must not commit without the effect. Errors of handle are returned as they
// are. An open conflict may also surface as the database's own retriable error: a serialisation
// failure on PostgreSQL above READ COMMITTED, a deadlock on MySQL.
func (b *Inbox) Once(
	ctx context.Context, tx outbox.Tx, eventID string, handle func(ctx context.Context) error,
) (fresh bool, err error) {
	return b.Apply(ctx, tx, Record{EventID: eventID}, handle)
}

// Apply does what Once does for the event of a record. When the record's Time is zero or lies before the
// horizon of Prune, so that nothing tells whether the event was applied, the error is ErrBeforeHorizon and
// the transaction is as it was.
func (b *Inbox) Apply(ctx context.Context, tx outbox.Tx, r Record, handle func(ctx context.Context) error) (fresh bool, err error) {
	if b.err != nil {
		return false, b.err
	}
	if err := b.checkID(r.EventID); err != nil {
		return false, fmt.Errorf("%w: it %w", ErrEventID, err)
	}
	fresh, err = b.take(ctx, tx, r.EventID)
	if err != nil || !fresh {
		return false, err
	}
	if err := b.refuseOld(ctx, tx, r); err != nil {
		return false, err
	}
	return true, handle(ctx)
}

// take inserts the note and reports whether there was none.
func (b *Inbox) take(ctx context.Context, tx outbox.Tx, eventID string) (bool, error) {
	result, err := tx.ExecContext(ctx, b.insert, b.table.args(b.group, eventID)...)
	switch {
	case err == nil:
	case b.table.isDuplicate(err, b.group, eventID):
		return false, nil
	case b.table.lacksKey(err):
		return false, b.noKey(err)
	default:
		return false, fmt.Errorf("record event in %s: %w", b.table.name, b.explain(err))
	}
	rows, err := result.RowsAffected()
	if err != nil {
		return false, fmt.Errorf("record event in %s: read rows affected: %w", b.table.name, err)
	}
	if rows == 0 && b.checkOwn != "" {
		return false, b.ensureOwn(ctx, tx, eventID)
	}
	return rows > 0, nil
}

// ensureOwn tells a repetition from an event that another group took.
func (b *Inbox) ensureOwn(ctx context.Context, tx outbox.Tx, eventID string) error {
	result, err := tx.ExecContext(ctx, b.checkOwn, b.group, eventID)
	if err != nil {
		return fmt.Errorf("look up event in %s: %w", b.table.name, b.explain(err))
	}
	if rows, err := result.RowsAffected(); err != nil || rows > 0 {
		return err
	}
	return fmt.Errorf("%w: the key of %s is only %s, which supports a single group; change it to (%s, %s)",
		ErrForeignGroup, b.table.name, b.table.eventID, b.table.group, b.table.eventID)
}

// checkText returns an error that continues "it ...".
func checkText(s string, max int) error {
	switch {
	case s == "":
		return errors.New("is empty")
	case !utf8.ValidString(s) || strings.ContainsRune(s, 0):
		return errors.New("is not UTF-8 text")
	case len(s) > max && utf8.RuneCountInString(s) > max:
		return fmt.Errorf("has %d characters, but the column allows %d", utf8.RuneCountInString(s), max)
	}
	return nil
}
