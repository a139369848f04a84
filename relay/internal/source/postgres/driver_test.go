package postgres

import (
	"context"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table"
)

// testStore also gives access to the driver. That is embedded one level deeper, so that the store's methods win.
type testStore struct {
	*table.Store
	behind
}

type behind struct{ *tableDriver }

// openWithDriver opens a table as a relay does.
func openWithDriver(ctx context.Context, o event.StoreOptions) (*testStore, error) {
	var driver *tableDriver
	s, err := table.Open(ctx, func(ctx context.Context, o event.StoreOptions) (table.Driver, error) {
		d, err := TableAccess(ctx, o)
		driver, _ = d.(*tableDriver)
		return d, err
	}, o)
	if err != nil {
		return nil, err
	}
	return &testStore{s, behind{driver}}, nil
}
