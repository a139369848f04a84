package inbox

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"unicode/utf8"

	"github.com/postrider/postrider/internal/base/refusal"
	"github.com/postrider/postrider/outbox"
)

// ErrVersion is what errors.Is finds when a record has no version where Watermark looks, or none that is a
// whole number of 64 bits, or no key. Repeating the call cannot help.
var ErrVersion = refusal.New("record has no version")

// Watermark is the fence for volumes at which a note per event is too much: one row a key, which holds the
// newest version that was applied. An event is applied when its version is above that, so the table grows
// with the keys and not with the events, and there is nothing to prune.
//
// What it asks: every event of a key has a version, each greater than the one before, and an event that
// comes when a newer one of its key was applied may be dropped for good. So it fits events that carry the
// state, and not those that carry a change where one may come late: one that a dead-letter topic gives back
// after its successors is a late one.
//
// The version is a number of the event (VersionHeader, VersionPath) or, without these, the record's offset:
// this tells redeliveries and nothing else, as IDFromPosition does, and versions are then kept for each
// partition apart, so that partitions may be added. As there, a topic made anew needs its old rows deleted.
type Watermark struct {
	dialect outbox.Dialect
	group   string
	options WatermarkOptions
	upsert  string
	err     error
}

// WatermarkOptions say where versions stand. The zero value takes the record's offset for its version and the
// product's own table.
type WatermarkOptions struct {
	// Table is the table's name, read as outbox.Dialect.QuoteTable does, with the columns of the product's
	// own. Defaults to inbox_watermarks.
	Table string

	// VersionHeader is the header with the version, a whole number in decimal digits. Defaults to none.
	VersionHeader string

	// VersionPath leads to the version in the JSON value, as IDSource.Path does: a whole number or a text of
	// its digits. Not together with VersionHeader. Defaults to none.
	VersionPath string

	// Stream says whose versions they are; of one key in two streams the versions are not compared. Defaults
	// to the record's topic, and to topic:partition where the offset is the version. At most 255 characters.
	Stream string
}

var _ Fence = (*Watermark)(nil)

// NewWatermark returns the fence of one consumer group. Wrong options do not panic: Err reports them, all at
// once, and so do Check and Apply.
func NewWatermark(dialect outbox.Dialect, group string, options WatermarkOptions) *Watermark {
	if options.Table == "" {
		options.Table = ownMarks
	}
	w := &Watermark{dialect: dialect, group: group, options: options}
	var errs []error
	if _, err := outbox.ParseDialect(string(dialect)); err != nil {
		errs = append(errs, err)
	}
	quoted, err := dialect.QuoteTable(options.Table)
	if err != nil {
		errs = append(errs, fmt.Errorf("WatermarkOptions.Table: %w", err))
	}
	if err := checkText(group, maxStream); err != nil {
		errs = append(errs, fmt.Errorf("consumer group %w", err))
	}
	if options.Stream != "" {
		if err := checkText(options.Stream, maxStream); err != nil {
			errs = append(errs, fmt.Errorf("WatermarkOptions.Stream: it %w", err))
		}
	}
	if options.VersionHeader != "" && options.VersionPath != "" {
		errs = append(errs, errors.New("WatermarkOptions: VersionHeader and VersionPath are both set; set only one"))
	}
	if err := checkPath(options.VersionPath); err != nil {
		errs = append(errs, fmt.Errorf("WatermarkOptions.VersionPath: %w", err))
	}
	if err := errors.Join(errs...); err != nil {
		w.err = fmt.Errorf("configure watermark: %w", err)
	}
	w.upsert = upsertWatermark(dialect, quoted)
	return w
}

// maxStream is the limit of the columns consumer_group and stream, in characters.
const maxStream = 255

// upsertWatermark notes a version that is new or above the one noted. PostgreSQL and SQLite count the row
// only then. The counts of MySQL depend on CLIENT_FOUND_ROWS, so the answer travels as the insert id: none
// for a new row, 1 for a version that moved, 2 for one that did not. It locks the row from the beginning,
// as an INSERT that fails and an UPDATE after it would not.
func upsertWatermark(d outbox.Dialect, quoted string) string {
	insert := "INSERT INTO " + quoted
	const columns = " (consumer_group, stream, record_key, version) VALUES "
	const conflict = " ON CONFLICT (consumer_group, stream, record_key) DO UPDATE SET version = excluded.version, updated_at = "
	const above = " WHERE w.version < excluded.version"
	switch d {
	case outbox.Postgres:
		return insert + " AS w" + columns + "($1, $2, $3, $4)" + conflict + "clock_timestamp()" + above
	case outbox.SQLite:
		return insert + " AS w" + columns + "(?, ?, ?, ?)" + conflict + "strftime('%Y-%m-%dT%H:%M:%fZ', 'now')" + above
	}
	// The assignments are made from left to right, each with what the one before has left.
	return insert + columns + "(?, ?, ?, ?) ON DUPLICATE KEY UPDATE updated_at = IF(version < ?, UTC_TIMESTAMP(6), updated_at), " +
		"version = IF(LAST_INSERT_ID(IF(version < ?, 1, 2)) = 1, ?, version)"
}

// Err reports what is wrong with the arguments given to NewWatermark, nil when nothing is.
func (w *Watermark) Err() error { return w.err }

// Group returns the consumer group.
func (w *Watermark) Group() string { return w.group }

// Apply notes the record's version within tx and calls handle when it is above the one noted for its key.
// While another transaction notes one for that key, Apply waits for its end. The error is ErrVersion when
// the record has no version or no key.
func (w *Watermark) Apply(ctx context.Context, tx outbox.Tx, r Record, handle func(ctx context.Context) error) (fresh bool, err error) {
	if w.err != nil {
		return false, w.err
	}
	version, err := w.version(r)
	if err != nil {
		return false, err
	}
	fresh, err = w.move(ctx, tx, w.stream(r), KeyText(r.Key), version)
	if err != nil || !fresh {
		return false, err
	}
	return true, handle(ctx)
}

// version reads the record's version.
func (w *Watermark) version(r Record) (int64, error) {
	if r.Key == nil {
		return 0, fmt.Errorf("%w: %s has no key", ErrVersion, r.place())
	}
	var text, where string
	var err error
	switch {
	case w.options.VersionHeader != "":
		where = "header " + w.options.VersionHeader
		text, _ = r.header(w.options.VersionHeader)
	case w.options.VersionPath != "":
		where = w.options.VersionPath + " of the JSON value"
		text, err = textAt(r.Value, w.options.VersionPath)
	default:
		return r.Offset, nil
	}
	if err == nil && text == "" {
		return 0, fmt.Errorf("%w: %s has none in %s", ErrVersion, r.place(), where)
	}
	version, parse := strconv.ParseInt(text, 10, 64)
	if err != nil || parse != nil {
		return 0, fmt.Errorf("%w: %s has a value in %s that is not a 64-bit integer", ErrVersion, r.place(), where)
	}
	return version, nil
}

func (w *Watermark) stream(r Record) string {
	stream := w.options.Stream
	if stream == "" {
		stream = r.Topic
	}
	if w.options.VersionHeader == "" && w.options.VersionPath == "" {
		stream += ":" + strconv.Itoa(int(r.Partition))
	}
	if utf8.RuneCountInString(stream) > maxStream {
		return hash(stream)
	}
	return stream
}

func (w *Watermark) move(ctx context.Context, tx outbox.Tx, stream, key string, version int64) (bool, error) {
	args := []any{w.group, stream, key, version}
	mysql := w.dialect == outbox.MySQL || w.dialect == outbox.MariaDB
	if mysql {
		args = append(args, version, version, version)
	}
	result, err := tx.ExecContext(ctx, w.upsert, args...)
	if err != nil {
		return false, fmt.Errorf("record version in %s: %w", w.options.Table, explain(w.dialect, err, w.options.Table))
	}
	if mysql {
		answer, err := result.LastInsertId()
		if err != nil {
			return false, fmt.Errorf("record version in %s: read insert id: %w", w.options.Table, err)
		}
		return answer != 2, nil
	}
	rows, err := result.RowsAffected()
	if err != nil {
		return false, fmt.Errorf("record version in %s: read rows affected: %w", w.options.Table, err)
	}
	return rows > 0, nil
}

// Check looks whether the table exists with its columns and its key. It writes nothing.
func (w *Watermark) Check(ctx context.Context, db Querier) error {
	if w.err != nil {
		return w.err
	}
	args := []any{w.group, "check", "check", int64(0)}
	if w.dialect == outbox.MySQL || w.dialect == outbox.MariaDB {
		args = append(args, int64(0), int64(0), int64(0))
	}
	if err := run(ctx, db, "EXPLAIN "+w.upsert, args...); err != nil {
		return fmt.Errorf("check watermark table %s: %w", w.options.Table, explain(w.dialect, err, w.options.Table))
	}
	if w.dialect == outbox.MySQL || w.dialect == outbox.MariaDB {
		found, err := hasMySQLKey(ctx, db, w.options.Table, "consumer_group", "stream", "record_key")
		if err != nil {
			return explain(w.dialect, err, w.options.Table)
		}
		if found {
			return nil
		}
		return fmt.Errorf("%w: %s needs the primary key (consumer_group, stream, record_key)", ErrNoUniqueKey, w.options.Table)
	}
	return nil
}
