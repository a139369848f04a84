package parked

import (
	"context"

	"github.com/postrider/postrider/relay"
)

// Started reports whether the outbox table is in log-only mode. The companion tables need not exist.
func (t *Table) Started(ctx context.Context) (bool, error) {
	// MySQL denies access to a table that does not exist, unless the user may read the whole database.
	if missing, err := t.Missing(ctx); err != nil || len(missing) == 2 {
		return false, err
	}
	seq, _, err := t.State(ctx)
	if denied(err) {
		return false, &relay.SetupError{Kind: relay.SetupPermission, Thing: "table " + t.state, Err: err,
			Reason: "this user lacks the SELECT privilege", Fix: t.grant(ctx, "SELECT", t.state)}
	}
	return seq > 0, err
}
