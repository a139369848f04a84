package table

import (
	"context"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

// Connect returns a driver for the table that the options name. It reads the catalog, and checks nothing else.
type Connect func(context.Context, event.StoreOptions) (Driver, error)

// Driver is what a database package provides. A new database gets a folder beside postgres, mysql and sqlite, and needs:
//
//  1. A name, as an outbox.Dialect, with cases in db.EngineOf, dialects.For, drivers.Connect and store.OpenDatabase. Its
//     migrations, writer and inbox are in the root module.
//  2. A db.Dialect, which spells its SQL. It can embed db.Standard.
//  3. A db.Backend and the SQL method, for connections, the catalog, locks and error codes. The mapped layout and the
//     operators' commands need nothing else.
//  4. A Plan, which scans and marks plain tables. Postrider's own table is one. Its Scanner must not skip a row that
//     commits after one with a higher id. Package scan is such a Scanner for any database/sql driver.
//
// relaytest.RunStore checks the result. Reading the change log and dropping partitions are optional: see packages cdc
// and db/partition. So are the tools that read a catalog by themselves: adopt/infer, dev and the discovery of tenants.
type Driver interface {
	db.Backend
	// SQL returns the statement runners, with Engine, User, Param and SQLState. It knows no columns.
	SQL() *sqlstore.Admin
	// Plan is called at most once, after the shared checks have passed. It checks what only this database needs.
	Plan(context.Context, *Layout) (Plan, error)
}

// Layout describes a plain table to its driver. An integer gives the order of its rows, each field has a column, and a
// row's state is in the row. The driver adds what it notices to Diagnoses.
type Layout struct {
	state.Table
	Options   event.StoreOptions
	Diagnoses diagnosis.List
	// Lanes are set before Scanner.Own returns to the relay.
	Lanes *Lanes
	// Retries has the failures of a table without a status column. The store records them after each mark.
	Retries sqlstore.Retries
	// Claims has the rows that cannot be claimed, with relay.claim: rows.
	Claims sqlstore.Claims
	// Lookahead has the keys that wait behind a row that is dated ahead.
	Lookahead *Lookahead
	// KeepsPadding is set if the user may not update the padding column, which marks would otherwise empty.
	KeepsPadding bool
}

// Plan is how a driver works on a plain table.
type Plan struct {
	Scanner Scanner
	Marker  Marker
	// Describe fills in Dialect and Indexes, for lookups and operators' commands.
	Describe func(*sqlstore.Admin)
	// Blockers prepares a search for the rows that block their keys.
	Blockers func(context.Context) (Search, error)

	// Lookup, if set, replaces Admin.Query for lookups. It must fail on a server that may lack the latest marks.
	Lookup db.Query
	// Counts, if set, replaces Admin.Counts.
	Counts func(ctx context.Context, a *sqlstore.Admin, bound int) (event.Counts, error)
	// SweepFound, if set, counts the rows that only a slow sweep has found.
	SweepFound func() int64
}

// Scanner finds the events that are due. Its methods are those of event.Store. Fetch is called only while the relay
// has a lane, and with a limit of at least 1. Rescan makes the next Fetch start at the oldest pending row.
//
// Fetch sets NotBefore for every unclaimed event that meets state.Conditions.Delayed. The store clears it unless the event is scheduled.
type Scanner interface {
	Fetch(context.Context, event.Fetch) (event.Fetched, error)
	Own(context.Context, []event.OwnLane) error
	Rescan(context.Context) error
	Low() string
}

// Marker writes outcomes, as event.Store.Settle specifies.
type Marker interface {
	Settle(context.Context, []event.Outcome) (lost []event.RowID, err error)
}

// Search says where blocking rows are found without reading the sent ones.
type Search struct {
	From, Order string
	// Filter starts with AND. It selects the relay's lanes, and names the predicate of a partial index.
	Filter string
	// ByState means that an index returns the rows of one state in order, so that a query for each can stop early.
	ByState bool
}
