package parked

import (
	"context"
	"errors"
	"fmt"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/table/mapped"
	"github.com/postrider/postrider/relay/internal/table/sqlstore"
	"github.com/postrider/postrider/relay/mysql"
	"github.com/postrider/postrider/relay/postgres"
)

// Store is a polling store, on the parked table or on the outbox table.
type Store interface {
	relay.LaneStore
	relay.Admin
	Identity(ctx context.Context) (string, error)
}

// openAs opens a store under a name that no relay can have, so that its lock excludes them.
func (t *Table) openAs(ctx context.Context, name string, table relay.Table) (Store, error) {
	o := t.options
	o.Name, o.Table, o.Claim, o.Lanes, o.ReadOnly = name, table, relay.ClaimLanes, 1, true
	if store, err := mapped.OpenIfNeeded(ctx, o); !errors.Is(err, mapped.ErrNotNeeded) {
		return store, err
	}
	if t.dialect == outbox.Postgres {
		return postgres.Open(ctx, o)
	}
	return mysql.Open(ctx, o)
}

// acquire takes the store's lock, or closes it. It returns busy instead of waiting.
func acquire(ctx context.Context, store Store, busy error) error {
	ctx, refuse := context.WithCancelCause(ctx)
	defer refuse(nil)
	_, err := store.Acquire(ctx, func(string) { refuse(busy) })
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		_ = store.Close()
	}
	return err
}

// ErrRelayRunning is the error of Lock while a log-only relay runs.
var ErrRelayRunning = &relay.SetupError{Kind: relay.SetupConflict, Thing: "outbox", Reason: "a relay is running on it",
	Fix: "stop all relays (postrider status lists them), then repeat the command"}

// Lock keeps log-only relays on standby until the returned store of the parked table is closed.
func (t *Table) Lock(ctx context.Context) (Store, error) {
	store, err := t.openAs(ctx, "source command", Mapping(t.options.Table.Name))
	if err != nil {
		return nil, err
	}
	return store, acquire(ctx, store, ErrRelayRunning)
}

// MarkingMode returns the relay.after_send with which the outbox table could be polled, or "" if it cannot be.
func (t *Table) MarkingMode(ctx context.Context) (string, error) {
	store, mode, err := t.openPolled(ctx)
	if mode != "" {
		_ = store.Close()
	}
	return mode, err
}

func (t *Table) openPolled(ctx context.Context) (store Store, mode string, err error) {
	table := t.options.Table
	for _, table.AfterSend = range []string{"mark", "delete"} {
		if store, err = t.openAs(ctx, "log-only mode", table); err == nil {
			return store, table.AfterSend, nil
		}
		if setup := relay.AsSetup(err); setup == nil || setup.Kind == relay.SetupUnreachable {
			return nil, "", err
		}
	}
	return nil, "", nil
}

// ExcludeMarking keeps relays that mark or delete rows on standby until Close. It fails if one is running.
func (t *Table) ExcludeMarking(ctx context.Context) error {
	store, mode, err := t.openPolled(ctx)
	if mode == "" {
		return err
	}
	err = acquire(ctx, store, t.conflict("a relay with relay.after_send: mark or delete is running on it, so every event would be published twice",
		"stop those relays first; see docs/log-only.md"))
	if err == nil {
		t.polled = store
	}
	return err
}

// CheckEntry refuses a first start that would strand what a marking relay left. Call ExcludeMarking first.
func (t *Table) CheckEntry(ctx context.Context, skipsRows bool) error {
	if seq, _, err := t.State(ctx); err != nil || seq > 0 || t.polled == nil || t.options.Table.Columns.Status == "" {
		return err
	}
	counts, err := t.polled.Counts(ctx, 1)
	switch {
	case err != nil:
		return err
	case counts.Sending.Value+counts.Failed.Value+counts.Dead.Value > 0:
		return t.conflict("has claimed, failed or dead events, which relay.after_send: leave cannot repair",
			"with the previous configuration, send or discard them: postrider events list --status SENDING,FAILED,DEAD")
	case !skipsRows || counts.New.Value == 0:
		return nil
	}
	// Without any sent row, another log reader may have published the rest.
	sent, err := t.polled.List(ctx, relay.Filter{States: []relay.State{relay.StateSent}, Limit: 1})
	if err != nil || len(sent) == 0 {
		return err
	}
	return t.conflict("has unsent events, which a start without a snapshot would skip",
		"set relay.snapshot: initial, which does not republish sent rows\nto skip them anyway: postrider source reset --no-snapshot")
}

func (t *Table) conflict(reason, fix string) error {
	return &relay.SetupError{Kind: relay.SetupConflict, Thing: "table " + t.options.Table.Name, Reason: reason, Fix: fix}
}

// Release records that the outbox table is no longer in log-only mode.
func (t *Table) Release(ctx context.Context) error {
	return t.exec(ctx, "UPDATE "+t.state+" SET seq = 0, start_position = '' WHERE id = 1")
}

// CheckReleased refuses to poll a table in log-only mode, whose published rows look unsent.
func CheckReleased(ctx context.Context, a *sqlstore.Admin) error {
	d := outbox.Dialect(a.Engine)
	if d == outbox.SQLite {
		return nil
	}
	state := quoted(d, a.Name, stateSuffix)
	query, args := existsQuery(d, a.Name, stateSuffix)
	rows, err := a.Query(ctx, query, args...)
	if err == nil && rows[0][0].String != "0" {
		rows, err = a.Query(ctx, "SELECT count(*) FROM "+state+" WHERE seq > 0")
	}
	switch {
	case denied(err):
		return &relay.SetupError{Kind: relay.SetupPermission, Thing: "table " + state, Err: err,
			Reason: "cannot be read to rule out log-only mode", Fix: "grant SELECT on it to this user"}
	case err != nil:
		return fmt.Errorf("check for log-only mode: %w", err)
	case rows[0][0].String == "0":
		return nil
	}
	return &relay.SetupError{Kind: relay.SetupConflict, Thing: "table " + a.Name,
		Reason: "is relayed with relay.after_send: leave, so polling it would republish its history",
		Fix:    "set relay.source: tail and relay.after_send: leave\nto change the mode, stop the relays and run with those settings: postrider source drop"}
}
