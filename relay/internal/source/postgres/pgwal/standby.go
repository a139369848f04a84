package pgwal

import (
	"context"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgconnect"
)

// Next returns no change that a synchronous standby lacks. The commitGate passes a transaction whose wait was canceled.
func (s *stream) Next(ctx context.Context, maxEvents int, maxBytes int64) (cdc.Batch, error) {
	if s.unconfirmed != nil {
		return cdc.Batch{}, s.unconfirmed
	}
	batch, err := s.buffer.Next(ctx, maxEvents, maxBytes)
	if err != nil || len(batch.Changes) == 0 || !s.gate.enabled.Load() {
		return batch, err
	}
	holdsSlot := fmt.Sprintf("EXISTS (SELECT FROM pg_replication_slots WHERE active_pid = %d)", s.session.pid)
	s.unconfirmed = s.log.withConn(ctx, func(ctx context.Context, conn *pgx.Conn) error {
		return pgconnect.AwaitStandby(ctx, conn.PgConn(), holdsSlot)
	})
	if s.unconfirmed != nil {
		return cdc.Batch{}, s.unconfirmed
	}
	return batch, nil
}
