package table

import (
	"context"
	"fmt"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/position"
)

// digests identifies the events in those of the rows that exist, without reading the companion. The creation time is
// included because a recreated test database often repeats its event ids. The digests are stored in Kafka.
func (s *Store) digests(ctx context.Context, rows []event.RowID) (map[event.RowID]string, error) {
	if len(rows) == 0 {
		return nil, nil
	}
	created, c := "''", &s.m.Columns
	switch {
	case c.CreatedAt == "" || c.CreatedAt == c.UpdatedAt || s.column(c.CreatedAt).AutoUpdate:
	case s.kind(c.CreatedAt) == db.KindInstant && !s.sql.Traits().Untyped: // Its text depends on the session's time zone.
		created = s.micros(c.CreatedAt)
	default:
		created = s.text(c.CreatedAt)
	}
	found := map[event.RowID]string{}
	err := s.db.Read(ctx, fmt.Sprintf("SELECT %s, %s, %s FROM %s t WHERE %s", s.rowID(), s.tag(), created, s.Table, s.rowsIn(rows)), func(v [][]byte) error {
		found[event.RowID(v[0])] = position.Digest(string(v[1]), string(v[2]))
		return nil
	})
	return found, err
}

// Digests identifies the events in those of the outbox rows that exist.
func (c *Companion) Digests(ctx context.Context, rows []event.RowID) (map[event.RowID]string, error) {
	return c.s.digests(ctx, rows)
}

// Digests identifies the events in those of the rows that exist. It finds none if that would scan the table.
func (u *Unmarked) Digests(ctx context.Context, rows []event.RowID) (map[event.RowID]string, error) {
	if u.s.uniqueIndex(u.s.m.ID) == nil {
		return nil, nil
	}
	return u.s.digests(ctx, rows)
}

// LastDigests is Digests for up to limit rows with the highest ids, which usually stay the longest.
func (u *Unmarked) LastDigests(ctx context.Context, limit int) (map[event.RowID]string, error) {
	s := u.s
	index := s.uniqueIndex(s.m.ID)
	if index == nil {
		return nil, nil
	}
	order := db.Join(index.Columns, ", ", func(column string) string { return s.col(column) + " DESC" })
	rows, err := s.rowIDs(ctx, fmt.Sprintf("SELECT %s FROM %s t ORDER BY %s LIMIT %d", s.rowID(), s.Table, order, limit))
	if err != nil {
		return nil, err
	}
	return s.digests(ctx, rows)
}
