package table

import (
	"context"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/largeobject"
)

// RejectLargeObjects makes those events malformed whose payload is only the number of a large object. Fetch calls it itself.
func (s *Store) RejectLargeObjects(ctx context.Context, events ...*event.Event) error {
	takesNumber := func(column string) bool { return s.kind(column) == db.KindText || s.kind(column) == db.KindInteger }
	if s.Engine != outbox.Postgres || !largeobject.Possible(s.m, takesNumber) {
		return nil
	}
	return largeobject.Reject(events, func(query string) (string, error) {
		value, _, err := s.scalar(ctx, query)
		return value, err
	})
}
