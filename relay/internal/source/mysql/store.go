package mysql

import (
	"context"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table"
)

var (
	_ event.LaneStore = (*Store)(nil)
	_ event.Admin     = (*Store)(nil)
)

// Store is an outbox table on a MySQL or MariaDB server. It implements event.LaneStore, event.Admin and event.UnknownCounter, and its
// methods may be called from several goroutines.
type Store struct{ *store }

// store keeps the embedded field from being exported.
type store = table.Store

// Open connects and checks the table. A problem that an operator must solve is a *event.SetupError.
// One of kind event.SetupUnreachable may pass by waiting.
func Open(ctx context.Context, o event.StoreOptions) (*Store, error) {
	s, err := table.OpenPlain(ctx, TableAccess, o)
	if err != nil {
		return nil, err
	}
	return &Store{s}, nil
}
