// Package store opens an outbox. It alone knows the kinds of outbox and which package serves which database; the
// relay, the commands and the console work with an Outbox.
package store

import (
	"context"
	"log/slog"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/retention"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/position"
	"github.com/postrider/postrider/relay/internal/source/drivers"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgwal"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// Role decides what Open checks and what it may create.
type Role int

// The roles.
const (
	Read   Role = iota // needs only SELECT
	Check              // runs a relay's checks, but creates nothing
	Repair             // changes the state of events
	Relay
)

// Outbox is the events of one outbox, wherever their state is kept. A row id in a result is valid as Filter.After
// with the same filter.
type Outbox interface {
	event.Admin
	// Can returns nil, or why the outbox cannot support an operation and what would change that.
	Can(ctx context.Context, op Operation) error
	// Browse returns a page of events, newest first, for a bounded amount of work.
	Browse(ctx context.Context, f event.Filter, w sqlstore.Window) (sqlstore.Listing, error)
	// Scan visits, in sending order and with payloads, the events of a period.
	Scan(ctx context.Context, p event.Period, visit func(*event.EventRow) error) error
	// Precedes reports whether a, which is unsent, comes before b in sending order.
	Precedes(ctx context.Context, a, b *event.EventRow) (bool, error)
	// Overtaken returns the row ids of those events, listed oldest first, whose key has a newer sent event.
	Overtaken(ctx context.Context, rows []event.EventRow) ([]string, error)
	// Sorted returns the row ids of sent events in sending order.
	Sorted(ctx context.Context, ids []string) ([]string, error)
	// Requeue makes sent events due again, and returns their number.
	Requeue(ctx context.Context, ids []string, addHeader bool) (int64, error)
	// Pruner returns what applies the configured retention.
	Pruner(ctx context.Context, o PruneOptions) (*retention.Pruner, error)
	// Work returns what waits for a relay. With an error it may return a part.
	Work(ctx context.Context) ([]Work, error)
	// Position returns nil for an outbox that stores no log position.
	Position(ctx context.Context) (*SourceStatus, error)

	// Queue is the table that the engine polls.
	Queue() Queue
	// Table is the table that services write to.
	Table(ctx context.Context) (retention.Table, error)
	// OpenLog returns nil unless events are published straight from the change log.
	OpenLog(ctx context.Context, logger *slog.Logger) (*LogReader, error)
	Close() error
}

// Queue is a table whose rows carry their state.
type Queue interface {
	event.Store
	event.Admin
	retention.Table
	Diagnoses() diagnosis.List
	Refusals(ctx context.Context) (diagnosis.List, error)
	RejectLargeObjects(ctx context.Context, events ...*event.Event) error
	Identity(ctx context.Context) (string, error)
	Server() position.Server
	DiagnoseTimeZone(ctx context.Context, previous string) (found *diagnosis.Diagnosis, marker string, err error)
}

// Open connects to the configured outbox once. A server that does not answer is a Diagnosis of kind
// Unreachable.
func Open(ctx context.Context, cfg *Target, role Role) (Outbox, error) {
	return open(ctx, cfg, role, Options(cfg, role))
}

// Inspect is Open with the role Check for doctor. It records the checks that fail, and goes on as far as it can.
func Inspect(ctx context.Context, cfg *Target, report *preflight.Report) (Outbox, error) {
	o := Options(cfg, Check)
	o.Report = report
	return open(ctx, cfg, Check, o)
}

func open(ctx context.Context, cfg *Target, role Role, o event.StoreOptions) (Outbox, error) {
	if cfg.LogOnly() {
		return openLogOnly(ctx, cfg, role, o)
	}
	return openMarked(ctx, cfg, role, o)
}

// Options returns what the outbox table is opened with.
func Options(cfg *Target, role Role) event.StoreOptions {
	o := event.StoreOptions{
		URL: cfg.StoreURL(), Name: cfg.Outbox.Name, Relay: cfg.Relay.Name, Table: cfg.Table(), Claim: cfg.Relay.Claim,
		Lanes: int32(cfg.Relay.Lanes), ReadOnly: role == Read, OnDead: cfg.Relay.Retry.OnDead, ClaimTimeout: cfg.Relay.ClaimTimeout,
		Shared: cfg.Shared,
	}
	if role == Check {
		o.Relay = "doctor"
	}
	return o
}

// OpenQueue opens the outbox table as it is, without the checks of its mode.
func OpenQueue(ctx context.Context, cfg *Target, role Role) (Queue, error) {
	return openQueue(ctx, Options(cfg, role))
}

func openQueue(ctx context.Context, o event.StoreOptions) (Queue, error) {
	return opened(openTable(ctx, o))
}

func openTable(ctx context.Context, o event.StoreOptions) (*table.Store, error) {
	return table.Open(ctx, drivers.Connect, o)
}

// opened keeps a nil pointer from becoming a Queue that is not nil.
func opened[Q Queue](q Q, err error) (Queue, error) {
	if err != nil {
		return nil, err
	}
	return q, nil
}

// ChangeLog opens the change log of the configured table. logger may be nil.
func ChangeLog(ctx context.Context, cfg *Target, logger *slog.Logger) (cdc.Log, error) {
	return changeLog(ctx, cfg, logger, false)
}

func changeLog(ctx context.Context, cfg *Target, logger *slog.Logger, started bool) (cdc.Log, error) {
	o := cdc.Options{URL: cfg.StoreURL(), Name: cfg.Outbox.Name, Table: cfg.Table(), Logger: orDiscard(logger), Started: started}
	switch db.EngineOf(o.URL) {
	case outbox.Postgres:
		return pgwal.Open(ctx, o)
	case outbox.MySQL:
		return drivers.OpenBinlog(ctx, o)
	}
	return nil, Tail.refusal()
}

func orDiscard(logger *slog.Logger) *slog.Logger {
	if logger == nil {
		return slog.New(slog.DiscardHandler)
	}
	return logger
}

// Transient reports whether an error may end by itself.
func Transient(err error) bool {
	setup := diagnosis.As(err)
	return err != nil && (setup == nil || setup.Kind == diagnosis.Unreachable)
}
