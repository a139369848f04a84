package binlog

import (
	"context"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/table/sqlstore"
)

// PreviewSnapshot implements cdc.Previewer.
func (l *log) PreviewSnapshot(ctx context.Context, visit func(*relay.Event) error) error {
	return l.table.Snapshot(ctx, sqlstore.Scope{}, func() error { return nil }, visit)
}
