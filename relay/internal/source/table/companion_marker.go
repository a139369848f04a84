package table

import (
	"context"
	"fmt"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// The marker is the row that tells a companion from a recreated one. Earlier releases keep it and never show it: they
// ignore a row id with more parts than the key has, and their sweep spares a row that was changed in the future.
const (
	markerID   = "'marker,,,,,,,,'"
	markerTime = "253402214400000000" // 9999-12-31
	notMarker  = "row_id <> " + markerID
)

// Companion is what package dropped needs of a companion table. It is apart from Store, whose methods are public.
type Companion struct{ s *Store }

// Companion returns nil if the mapping does not use a companion. Some mappings fall back to the plain layout just
// because theirs is missing, so those count as using one.
func (s *Store) Companion() *Companion {
	c := &Companion{s}
	if c.InUse() || !s.options.Table.Own && s.companionOptional() {
		return c
	}
	return nil
}

// InUse reports whether the store keeps its failures in the companion.
func (c *Companion) InUse() bool {
	_, ok := c.s.layout.(*mapped)
	return ok
}

// Name returns the quoted name.
func (c *Companion) Name() string { return c.s.companion }

// Marked reports whether the companion exists, and whether it has its marker.
func (c *Companion) Marked(ctx context.Context) (exists, marked bool, err error) {
	s := c.s
	if !s.hasCompanion {
		return false, false, nil
	}
	marked, err = s.exists(ctx, s.companion+" WHERE row_id = "+markerID)
	if db.NoTable(err) || s.db.Denied(err) && !c.InUse() { // PostgreSQL drops the grants with the table.
		return false, false, nil
	}
	return true, marked, err
}

// Mark adds the marker.
func (c *Companion) Mark(ctx context.Context) error {
	_, err := c.s.db.Write(ctx, "INSERT INTO "+c.s.companion+" (row_id, tag_column, tag, state, attempts, last_error, updated_at) "+
		"VALUES ("+markerID+", '', '', 'FAILED', 0, 'Not an event. Relays stop if this row is deleted.', "+markerTime+") "+c.s.sql.Upsert("row_id", "attempts"))
	return err
}

// SomeRows returns up to limit outbox rows that have a companion row. It prefers those that only an operator releases.
func (c *Companion) SomeRows(ctx context.Context, limit int) ([]event.RowID, error) {
	return c.s.rowIDs(ctx, fmt.Sprintf("SELECT row_id FROM (SELECT row_id, state FROM %s WHERE %s ORDER BY row_id LIMIT 1000) c "+
		"ORDER BY CASE state WHEN 'DISCARDED' THEN 0 WHEN 'DEAD' THEN 1 ELSE 2 END, row_id LIMIT %d", c.s.companion, notMarker, limit))
}

// HasRowFrom reports whether a row was last changed by a time, in microseconds since 1970.
func (c *Companion) HasRowFrom(ctx context.Context, at int64) (bool, error) {
	return c.s.exists(ctx, fmt.Sprintf("%s WHERE updated_at <= %d", c.s.companion, at))
}
