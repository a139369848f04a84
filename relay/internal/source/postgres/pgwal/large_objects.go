package pgwal

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/largeobject"
)

func (m *mapper) mayHoldLargeObjects() bool {
	return largeobject.Possible(m.Mapping, func(column string) bool {
		return !slices.Contains([]uint32{pgtype.JSONOID, pgtype.JSONBOID, pgtype.ByteaOID}, m.fields[slices.Index(m.Read, column)].oid)
	})
}

func (l *walLog) rejectLargeObjects(ctx context.Context, events ...*event.Event) error {
	return largeobject.Reject(events, func(query string) (list string, err error) {
		err = l.query(ctx, query, nil, &list)
		return list, err
	})
}

// largeObjects checks the events of a stream. Knowing the range of the objects' numbers saves a query for each event of a
// table whose payloads really are numbers.
type largeObjects struct {
	visible   commitGate
	low, high int64
	asOf      time.Time // of visible's snapshot, when the range was read
}

func (o *largeObjects) check(ctx context.Context, l *walLog, xid uint32, e *event.Event) error {
	n := int64(largeobject.Number(e))
	if n == 0 {
		return nil
	}
	// A commit is in the WAL a moment before a query can see the objects that it has created.
	o.visible.enabled.Store(true)
	if err := o.visible.await(ctx, l, xid); err != nil {
		return err
	}
	if !o.asOf.Equal(o.visible.takenAt) {
		err := l.query(ctx, "SELECT coalesce(min(oid), 0)::int8, coalesce(max(oid), 0)::int8 FROM pg_catalog.pg_largeobject_metadata", nil, &o.low, &o.high)
		if largeobject.Denied(err) {
			o.low, o.high = 0, math.MaxUint32
		} else if err != nil {
			return fmt.Errorf("look for large objects: %w", err)
		}
		o.asOf = o.visible.takenAt
	}
	if n < o.low || n > o.high {
		return nil
	}
	return l.rejectLargeObjects(ctx, e)
}
