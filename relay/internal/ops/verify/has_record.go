package verify

import (
	"context"

	"github.com/postrider/postrider/relay/internal/event"
)

// HasRecord reports whether Kafka is known to hold a sent row's record, even one that differs from the row.
func (c *Checker) HasRecord(ctx context.Context, row *event.EventRow) bool {
	trace := NewTrace(row.ID)
	return c.traceRecord(ctx, &trace, row) == nil && (trace.Record.State == "identical" || trace.Record.State == "altered")
}
