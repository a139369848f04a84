package inbox

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/outbox"
)

// maxTake bounds the events of one statement, for the limit of parameters on SQLite and the size of a
// statement everywhere. Of more events several statements are made.
const maxTake = 1000

// Take notes several events within tx and tells for each whether the group had not noted it before; of
// one id twice among them the first is new. It is one statement for a thousand events:
//
//   - PostgreSQL and SQLite return which were new. That needs a transaction with QueryContext, as
//     *sql.Tx is; on any other each event is a statement. Package inboxpgx brings its own.
//   - MySQL and MariaDB cannot return it, so all are taken for new, and only when the database says that
//     one is not is each event a statement.
//
// Events are noted in the order of their ids, so that two consumers with the same events wait for one
// another and do not lock each other out. After any error the caller rolls back. ErrEventID names an event
// by its place in records; ErrBeforeHorizon says that the oldest of the new ones is from before the horizon,
// and maybe others are: Apply tells.
func (b *Inbox) Take(ctx context.Context, tx outbox.Tx, records []Record) (fresh []bool, err error) {
	if b.err != nil {
		return nil, b.err
	}
	ids, err := b.distinct(records)
	if err != nil {
		return nil, err
	}
	taken := make(map[string]bool, len(ids))
	for chunk := range slices.Chunk(ids, maxTake) {
		if err := b.takeChunk(ctx, tx, chunk, taken); err != nil {
			return nil, err
		}
	}
	fresh = mark(records, taken)
	return fresh, b.refuseOldest(ctx, tx, records, fresh)
}

// distinct returns the ids without repetitions, in order.
func (b *Inbox) distinct(records []Record) ([]string, error) {
	ids := make([]string, 0, len(records))
	for i := range records {
		if err := b.checkID(records[i].EventID); err != nil {
			return nil, fmt.Errorf("%w: the id of record %d %w", ErrEventID, i, err)
		}
		ids = append(ids, records[i].EventID)
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

// mark gives the news of each id to its first record.
func mark(records []Record, taken map[string]bool) []bool {
	fresh := make([]bool, len(records))
	for i := range records {
		id := records[i].EventID
		fresh[i] = taken[id]
		taken[id] = false
	}
	return fresh
}

func (b *Inbox) takeChunk(ctx context.Context, tx outbox.Tx, ids []string, taken map[string]bool) error {
	switch b.table.dialect {
	case outbox.MySQL, outbox.MariaDB:
		all, err := b.takeAll(ctx, tx, ids)
		if err != nil {
			return err
		}
		if all {
			for _, id := range ids {
				taken[id] = true
			}
			return nil
		}
	default:
		if read := reader(tx); read != nil {
			return b.takeReturning(ctx, tx, read, ids, taken)
		}
	}
	return b.takeEach(ctx, tx, ids, taken)
}

// reader returns the way to read one column of text from a transaction, nil when there is none. A kind of
// transaction that cannot have QueryContext, since it is not database/sql's, has ReadTexts.
func reader(tx outbox.Tx) func(ctx context.Context, query string, args ...any) ([]string, error) {
	switch able := tx.(type) {
	case interface {
		ReadTexts(ctx context.Context, query string, args ...any) ([]string, error)
	}:
		return able.ReadTexts
	case Querier:
		return func(ctx context.Context, query string, args ...any) ([]string, error) {
			return texts(ctx, able, query, args...)
		}
	}
	return nil
}

// takeAll inserts every event or, when one was noted before, none: InnoDB undoes the statement alone.
func (b *Inbox) takeAll(ctx context.Context, tx outbox.Tx, ids []string) (bool, error) {
	query, args := b.table.insertMany(b.group, ids)
	_, err := tx.ExecContext(ctx, query, args...)
	switch {
	case err == nil:
		return true, nil
	case slices.ContainsFunc(ids, func(id string) bool { return b.table.isDuplicate(err, b.group, id) }):
		return false, nil
	}
	return false, fmt.Errorf("record %d events in %s: %w", len(ids), b.table.name, b.explain(err))
}

func (b *Inbox) takeReturning(
	ctx context.Context, tx outbox.Tx, read func(context.Context, string, ...any) ([]string, error), ids []string, taken map[string]bool,
) error {
	query, args := b.table.insertMany(b.group, ids)
	fresh, err := read(ctx, query, args...)
	switch {
	case err == nil:
	case b.table.lacksKey(err):
		return b.noKey(err)
	default:
		return fmt.Errorf("record %d events in %s: %w", len(ids), b.table.name, b.explain(err))
	}
	for _, id := range fresh {
		taken[id] = true
	}
	return b.ensureAllOwn(ctx, tx, ids, taken)
}

// ensureAllOwn does for a set what Once does for one event that was not new, where the key is the event id
// alone.
func (b *Inbox) ensureAllOwn(ctx context.Context, tx outbox.Tx, ids []string, taken map[string]bool) error {
	if b.checkOwn == "" {
		return nil
	}
	for _, id := range ids {
		if !taken[id] {
			if err := b.ensureOwn(ctx, tx, id); err != nil {
				return err
			}
		}
	}
	return nil
}

func (b *Inbox) takeEach(ctx context.Context, tx outbox.Tx, ids []string, taken map[string]bool) error {
	for _, id := range ids {
		fresh, err := b.take(ctx, tx, id)
		if err != nil {
			return err
		}
		taken[id] = fresh
	}
	return nil
}

// insertMany is insert for several ids. Where the database can, it returns those that were new.
func (t *table) insertMany(group string, ids []string) (query string, args []any) {
	query, args = t.claimMany(group, ids)
	_, conflict := t.target()
	query += conflict
	if t.dialect == outbox.Postgres || t.dialect == outbox.SQLite {
		query += " RETURNING " + t.dialect.QuoteIdent(t.eventID)
	}
	return query, args
}

// claimMany is claim for several ids. PostgreSQL gets them as one array, so that the text of the
// statement is the same for any number and is planned once.
func (t *table) claimMany(group string, ids []string) (query string, args []any) {
	if t.dialect == outbox.Postgres {
		args = []any{group, arrayLiteral(ids)}
		if t.day != "" {
			days := make([]string, len(ids))
			for i, id := range ids {
				days[i] = dayOf(id)
			}
			args = append(args, arrayLiteral(days))
		}
		return t.claimArray(), args
	}
	columns, _ := t.target()
	values := "(?, ?"
	if t.day != "" {
		values += ", ?"
	}
	for _, expression := range t.setExpressions() {
		values += ", " + expression
	}
	values += ")"
	quoted, _ := t.dialect.QuoteTable(t.name)
	query = "INSERT INTO " + quoted + " (" + columns + ") VALUES " + values + strings.Repeat(", "+values, len(ids)-1)
	args = make([]any, 0, 2*len(ids))
	for _, id := range ids {
		args = append(args, t.args(group, id)...)
	}
	return query, args
}

func (t *table) claimArray() string {
	columns, _ := t.target()
	values, from := "$1, e", "unnest($2::text[]) AS e"
	if t.day != "" {
		values, from = "$1, e, d", "unnest($2::text[], $3::date[]) AS n (e, d)"
	}
	for _, expression := range t.setExpressions() {
		values += ", " + expression
	}
	quoted, _ := t.dialect.QuoteTable(t.name)
	return "INSERT INTO " + quoted + " (" + columns + ") SELECT " + values + " FROM " + from
}

// arrayLiteral writes an array of text as PostgreSQL reads it, for drivers have no common form.
func arrayLiteral(texts []string) string {
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`)
	var b strings.Builder
	b.WriteByte('{')
	for i, text := range texts {
		if i > 0 {
			b.WriteByte(',')
		}
		b.WriteByte('"')
		_, _ = escape.WriteString(&b, text)
		b.WriteByte('"')
	}
	b.WriteByte('}')
	return b.String()
}
