package cdc

import (
	"context"

	"github.com/postrider/postrider/relay/internal/event"
)

// Previewer is implemented by the Log of every database.
type Previewer interface {
	// PreviewSnapshot visits the rows that Init would pass to its snapshot. It needs only SELECT and creates nothing.
	PreviewSnapshot(ctx context.Context, visit func(*event.Event) error) error
}
