package binlog

import (
	"context"

	"github.com/postrider/postrider/relay/internal/engine"
)

// PreviewSnapshot implements cdc.Previewer.
func (l *log) PreviewSnapshot(ctx context.Context, visit func(*relay.Event) error) error {
	return l.table.Snapshot(ctx, func() error { return nil }, visit)
}
