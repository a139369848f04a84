package postgres

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/table/sqlstore"
)

// discardedPrefix begins the last_error of a dead row that was given up.
const discardedPrefix = sqlstore.DiscardedPrefix

// discarded is the condition for it.
func (l *layout) discarded() string {
	if l.cols.LastError == "" {
		return "FALSE"
	}
	return fmt.Sprintf("(%s = %s AND starts_with(coalesce(%s, ''), '%s'))", l.status(), l.dead, l.text(l.cols.LastError), discardedPrefix)
}

// isFailed is the condition for FAILED rows, attempted ones of NEW where they share the word.
func (l *layout) isFailed() string {
	if l.failedIsNew() {
		return fmt.Sprintf("(%s AND (%s > 0 OR (%s) IS TRUE))", l.isNew(), l.attempts(), l.uncounted())
	}
	return l.status() + " = " + l.failed
}

// uncounted tells a failure that cost no attempt from a scheduled event, as far as the table's columns allow.
func (l *layout) uncounted() string {
	c := &l.cols
	next, updated, created := l.instant(c.NextRetryAt), l.instant(c.UpdatedAt), l.instant(c.CreatedAt)
	if c.LastError != "" {
		return next + " IS NOT NULL AND " + l.text(c.LastError) + " <> ''"
	}
	// Only its short delay shows such a failure.
	delayed := func(after, failedAt string) string {
		return fmt.Sprintf("%[1]s > %[2]s + interval '%[3]d ms' AND %[1]s <= %[4]s + interval '%[5]d ms'",
			next, after, sqlstore.ClockJitter.Milliseconds(), failedAt, sqlstore.UncountedWait.Milliseconds())
	}
	const now = "statement_timestamp()"
	switch column, _ := l.catalog.column(c.NextRetryAt); {
	case c.UpdatedAt != "": // equal times show that no relay has written the row, unless they are whole seconds
		untouched := fmt.Sprintf("%[1]s = %[2]s AND %[1]s <> date_trunc('second', %[1]s)", updated, created)
		return delayed(updated, updated) + " AND (" + untouched + ") IS NOT TRUE"
	case c.CreatedAt != "":
		return delayed(created, now)
	case column.notNull || column.fallback != "": // new rows have a time too
		return delayed(now, now)
	}
	return delayed("timestamptz '-infinity'", now)
}

// blocks is the condition for rows that block their key.
func (l *layout) blocks() string {
	if l.onDead != relay.OnDeadHold {
		return l.isFailed()
	}
	return fmt.Sprintf("(%s OR %s = %s AND NOT %s)", l.isFailed(), l.status(), l.dead, l.discarded())
}

// Doubts implements relay.Store.
func (s *Store) Doubts(ctx context.Context, limit int) ([]relay.Doubt, error) {
	l := s.layout
	if l.cols.Status == "" {
		return nil, nil
	}
	lanes := s.engine.owned()
	if lanes.none() {
		return nil, nil
	}
	mine, args := "", []any{limit}
	if only := lanes.filter(); only != nil {
		mine, args = " AND "+l.inLane(2), append(args, only)
	}
	id := l.col(l.cols.ID, "int8")
	query := fmt.Sprintf(`SELECT %s::int8, %s, %s,
			CASE WHEN %s IN ('infinity', '-infinity') THEN 0 ELSE coalesce(greatest(extract(epoch FROM %s - statement_timestamp()), 0), 0) END::float8
		FROM %s t WHERE %s AND (%s IS NOT NULL OR %s)%s ORDER BY %s + 0 LIMIT $1::int8`,
		id, l.key(), l.stateName(), l.col(l.cols.NextRetryAt, "timestamptz"), l.instant(l.cols.NextRetryAt),
		l.table, l.indexed(l.blocksOrClaimed()), l.key(), l.claimed(), mine, id)
	var out []relay.Doubt
	err := s.db.tx(ctx, stmt{sql: query, args: args, read: func(rows pgx.Rows) (err error) {
		out, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (d relay.Doubt, err error) {
			var id int64
			var key pgtype.Text
			var wait float64
			err = row.Scan(&id, &key, &d.State, &wait)
			d.Row, d.Key, d.Keyless = rowID(id), l.binary.key.decode(key.String), !key.Valid
			if d.State == relay.StateFailed {
				d.DueIn = time.Duration(min(wait, 3e9) * float64(time.Second))
			}
			return d, err
		})
		return err
	}})
	if err != nil {
		return nil, fmt.Errorf("list blocking events: %w", err)
	}
	return out, nil
}

// StillBlocking implements relay.Store.
func (s *Store) StillBlocking(ctx context.Context, rows []relay.RowID) ([]relay.RowID, error) {
	if len(rows) == 0 {
		return nil, nil
	}
	l := s.layout
	blocks := byID(l.blocksOrClaimed())
	if l.cols.Status == "" { // a remembered row blocks until it is deleted
		blocks = "TRUE"
		rows = slices.DeleteFunc(slices.Clone(rows), func(r relay.RowID) bool { return !s.reader.memory.has(parseRow(r)) })
	}
	id := l.col(l.cols.ID, "int8")
	query := fmt.Sprintf("SELECT %s::int8 FROM %s t WHERE %s = ANY ($1::int8[]) AND %s",
		id, l.table, id, blocks)
	var still []relay.RowID
	err := s.db.tx(ctx, stmt{sql: query, args: []any{parseRows(rows)}, read: func(rs pgx.Rows) error {
		ids, err := pgx.CollectRows(rs, pgx.RowTo[int64])
		still = nil
		for _, id := range ids {
			still = append(still, rowID(id))
		}
		return err
	}})
	if err != nil {
		return nil, fmt.Errorf("check blocking events: %w", err)
	}
	if len(still) < len(rows) {
		if err := s.checkVisible(ctx, 0); err != nil {
			return nil, err
		}
	}
	return still, nil
}
