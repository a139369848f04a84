package outboxpgx

import (
	"context"

	"github.com/jackc/pgx/v5"
)

// Cancel deletes a scheduled event within tx, as outbox.Writer.Cancel does. If it returns true and tx commits, the event is
// never published.
func (w *Writer) Cancel(ctx context.Context, tx pgx.Tx, id string) (bool, error) {
	if tx == nil {
		return w.writer.Cancel(ctx, nil, id)
	}
	return w.writer.Cancel(ctx, Tx(ctx, tx), id)
}
