package pgwal

import (
	"context"

	"github.com/postrider/postrider/relay/internal/event"
)

// PreviewSnapshot implements cdc.Log.
func (l *walLog) PreviewSnapshot(ctx context.Context, visit func(*event.Event) error) error {
	t, _, err := l.inspect(ctx)
	if err != nil {
		return err
	}
	if err := combine(l.checkSnapshot(ctx, t), l.checkColumns(ctx, t)); err != nil {
		return err
	}
	return l.snapshot(ctx, t, "", func(events []*event.Event) error {
		for _, e := range events {
			if err := visit(e); err != nil {
				return err
			}
		}
		return nil
	})
}
