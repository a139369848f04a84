package postgres

import (
	"context"
	"fmt"

	backend "github.com/postrider/postrider/relay/internal/source/db"
)

// AwaitStandby returns once a synchronous standby, if there is one, has every commit so far. It is for the relay, not
// for use by applications.
func (s *tableDriver) AwaitStandby(ctx context.Context) error {
	// Only a transaction that has written WAL waits, and an empty message is the least that it can write.
	err := s.db.tx(ctx, stmt{sql: "SELECT pg_logical_emit_message(true, 'postrider', '') WHERE current_setting('synchronous_standby_names') <> ''"})
	if err != nil && backend.SQLState(err) != codePrivilege && backend.SQLState(err) != codeUndefinedFunction {
		return fmt.Errorf("wait for the synchronous standby: %w", err)
	}
	return nil
}
