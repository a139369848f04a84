package parked

import (
	"context"
	"fmt"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// Started reports whether the outbox table is in log-only mode. The companion tables need not exist.
func (t *Table) Started(ctx context.Context) (bool, error) {
	// MySQL denies access to a table that does not exist, unless the user may read the whole database.
	if missing, err := t.Missing(ctx); err != nil || len(missing) == 2 {
		return false, err
	}
	seq, _, err := t.State(ctx)
	if db.Denied(err) {
		return false, diagnosis.Permission.New("table "+t.state,
			"this user lacks the SELECT privilege").Wrap(err).SQL(t.grant(ctx, "SELECT", t.state))
	}
	return seq > 0, err
}

// Release records that the outbox table is no longer in log-only mode, and deletes the rows whose state it has taken over.
func (t *Table) Release(ctx context.Context, moved []event.RowID) error {
	return t.exec(ctx, append(forRows("DELETE FROM "+t.events+" WHERE", moved), "UPDATE "+t.state+" SET seq = 0, start_position = ''")...)
}

// CheckReleased refuses to poll a table in log-only mode, whose published rows look unsent.
func CheckReleased(ctx context.Context, a *sqlstore.Admin) error {
	d := a.DB()
	if d.Parking() == nil {
		return nil
	}
	state := quoted(d, a.Name, stateSuffix)
	rows, err := a.Query(ctx, d.TableExists(derive(a.Name, stateSuffix)))
	if len(rows) > 0 {
		rows, err = a.Query(ctx, "SELECT 1 FROM "+state+" WHERE seq > 0")
	}
	switch {
	case db.Denied(err):
		return diagnosis.Permission.New("table "+state,
			"cannot be read to rule out log-only mode").Wrap(err).SQL(db.Grant(ctx, d, a.Query, "SELECT", state))
	case err != nil:
		return fmt.Errorf("check for log-only mode: %w", err)
	case len(rows) == 0:
		return nil
	}
	return diagnosis.Conflict.New("table "+a.Name,
		"is relayed with relay.after_send: leave, so polling it would republish its history").
		Say("set relay.source: tail and relay.after_send: leave\nto change the mode, stop the relays and run: ").Run("postrider mode apply")
}
