package mapped

import (
	"context"
	"errors"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/sqlstore"
)

// Counts implements relay.Admin.
func (s *Store) Counts(context.Context, int) (relay.Counts, error) {
	return relay.Counts{}, errors.ErrUnsupported
}

// List implements relay.Admin.
func (s *Store) List(context.Context, relay.Filter) ([]relay.EventRow, error) {
	return nil, errors.ErrUnsupported
}

// Get implements relay.Admin.
func (s *Store) Get(context.Context, string) (relay.EventRow, bool, error) {
	return relay.EventRow{}, false, errors.ErrUnsupported
}

// Retry implements relay.Admin.
func (s *Store) Retry(context.Context, relay.Filter, bool) (done, skipped int64, err error) {
	return 0, 0, errors.ErrUnsupported
}

// Discard implements relay.Admin.
func (s *Store) Discard(context.Context, relay.Filter, string, bool) (done, skipped int64, err error) {
	return 0, 0, errors.ErrUnsupported
}

// KeepsDiscarded implements relay.Admin.
func (s *Store) KeepsDiscarded() bool { return true }

// SQL describes the table to the retention code.
func (s *Store) SQL() *sqlstore.Admin { return s.db.SQL() }

// TableBytes returns the size of the table.
func (s *Store) TableBytes(ctx context.Context) (int64, error) { return s.db.TableBytes(ctx) }

// LockRetention takes the table's retention lock, or returns nil if it is held.
func (s *Store) LockRetention(ctx context.Context) (*sqlstore.Lock, error) {
	return s.db.LockRetention(ctx)
}
