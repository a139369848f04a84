package binlog

import (
	"context"

	"github.com/postrider/postrider/relay/internal/event"
)

// PreviewSnapshot implements cdc.Log.
func (l *log) PreviewSnapshot(ctx context.Context, visit func(*event.Event) error) error {
	return l.table.Snapshot(ctx, func() error { return nil }, visit)
}
