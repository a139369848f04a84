package outboxpgx

import (
	"context"

	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/outbox"
)

// WriteJSON inserts typed events within tx, as outbox.Writer.WriteJSON does.
func (w *Writer) WriteJSON(ctx context.Context, tx pgx.Tx, bodies ...outbox.Typed) error {
	if tx == nil {
		return w.writer.WriteJSON(ctx, nil, bodies...)
	}
	return w.writer.WriteJSON(ctx, Tx(ctx, tx), bodies...)
}
