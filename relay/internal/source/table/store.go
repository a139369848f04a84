// Package table is the one store for outbox tables, on every database. It opens and checks a table, answers the relay's
// lookups and describes the table to operators' commands. A database package is its Driver: see driver.go.
//
// A table has one of two layouts, which layout_choice.go decides between:
//
//   - A plain table (plain*.go) keeps each row's state in the row, as package state defines. Its driver scans and marks it.
//   - A mapped table (mapped*.go) is any other. This package scans and marks it, and keeps failures in a companion table.
package table

import (
	"context"
	"strconv"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/schedule"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/position"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

var _ event.Store = (*Store)(nil)

// Store is an outbox table.
type Store struct {
	dialect
	db      Driver
	layout  layout
	plan    Plan
	lanes   *Lanes
	claims  *sqlstore.Claims
	options event.StoreOptions
	m       *mapping.Mapping
	states  event.States // as configured, without an unused value that the column cannot hold
	// rule and backdated are those of state.Table.
	rule      schedule.Rule
	backdated bool
	lookahead Lookahead
	// held has the delayed rows that a service may be canceling, and shareLock is the clause that finds them.
	held      sqlstore.Claims
	shareLock string
	afterScan func(context.Context) error // see CheckFetches

	// The fields of this group and the next two are for the mapped layout.
	order      []string // the order columns, then the tie-breakers
	idIndex    string   // MySQL: the hint for lookups by row id
	zeroUnsent bool     // a zero sent_at also means unsent
	tagColumn  string   // see tag

	companion    string // quoted
	storedIDs    string // if read-only: WHEN clauses for the companion rows that spell their id differently
	hasCompanion bool   // false only if read-only
	rematched    bool   // storedIDs covers a change of the id columns

	former     string // the companion from before the table was renamed, if it holds formerRows
	formerRows []event.RowID

	diagnoses diagnosis.List
}

// layout is what differs between plain and mapped tables, apart from the Plan.
type layout interface {
	// blockers implements Doubts.
	blockers(ctx context.Context, limit int) ([]event.Doubt, error)
	// find returns the state of those rows that exist.
	find(ctx context.Context, ids []event.RowID, withEventIDs bool) (map[event.RowID]*event.Event, error)
	// stillDue returns the kinds of those delayed events that their rows still hold, and that the locking clause does not skip.
	stillDue(ctx context.Context, evs []*event.Event, lock string) (map[event.RowID]schedule.Kind, error)
	describe(*sqlstore.Admin)
	countUnknown(context.Context) (event.Count, error)
	opaqueRows() bool
}

// Fetch implements event.Store.
func (s *Store) Fetch(ctx context.Context, f event.Fetch) (event.Fetched, error) {
	got, _, err := s.FetchWithShortDelays(ctx, f)
	return got, err
}

// FetchWithShortDelays is Fetch, and also returns the due times of the events of the kind schedule.Short.
func (s *Store) FetchWithShortDelays(ctx context.Context, f event.Fetch) (got event.Fetched, short map[event.RowID]time.Time, err error) {
	f, _ = s.held.Begin(f)
	if f.Limit = max(f.Limit, 1); s.lanes.none() {
		return s.held.End(got), nil, nil
	}
	if err := s.refreshLookahead(ctx); err != nil {
		return got, nil, err
	}
	began := time.Now()
	s.db.StandbyWait() // Earlier reads may have been of another server.
	if got, err = s.checkedScan(ctx, f); err != nil {
		s.lookahead.EndAll() // Older rows of a waiting key may have been lost with the batch.
		return got, nil, err
	}
	s.lookahead.lastFetch = time.Since(began)
	got.Events, short = s.withoutCanceled(ctx, got.Events)
	got = s.held.End(got)
	got.AwaitStandby = s.db.StandbyWait()
	return got, short, nil
}

// Settle implements event.Store.
func (s *Store) Settle(ctx context.Context, outs []event.Outcome) (lost []event.RowID, err error) {
	return s.plan.Marker.Settle(ctx, outs)
}

// Rescan makes the following calls of Fetch start at the oldest pending row. It must not run during a Fetch.
func (s *Store) Rescan(ctx context.Context) error { return s.plan.Scanner.Rescan(ctx) }

// Unclaimed tells the relay which due rows could not be claimed. Later rows of their keys wait.
func (s *Store) Unclaimed() []event.Unclaimed { return append(s.claims.List(), s.held.List()...) }

// SweepFound counts the new rows below PostgreSQL's cursor that only the slow sweep has found. Rows that an operator
// makes new by SQL are among them, and any other is a bug.
func (s *Store) SweepFound() int64 {
	if s.plan.SweepFound == nil {
		return 0
	}
	return s.plan.SweepFound()
}

// Diagnoses are what opening the table has found. A relay logs them at its start, and doctor reports them.
func (s *Store) Diagnoses() diagnosis.List { return s.diagnoses }

// Acquire implements event.Store.
func (s *Store) Acquire(ctx context.Context, standby func(holder string)) (<-chan struct{}, error) {
	return s.db.Acquire(ctx, standby)
}

// Identity names the database and table.
func (s *Store) Identity(ctx context.Context) (string, error) { return s.db.Identity(ctx) }

// Server tells database servers apart where Identity cannot.
func (s *Store) Server() position.Server { return s.db.Server() }

// SingleWriter reports whether concurrent marks would only wait for each other.
func (s *Store) SingleWriter() bool { return s.sql.Traits().Embedded }

// OpaqueRows reports whether row ids say nothing about order, even if they are numbers.
func (s *Store) OpaqueRows() bool { return s.layout.opaqueRows() }

// Close implements event.Store.
func (s *Store) Close() error { return s.db.Close() }

func (s *Store) integerID() bool { return len(s.m.ID) == 1 && s.kind(s.m.ID[0]) == db.KindInteger }

func (s *Store) skipsDead() bool { return s.options.OnDead == event.OnDeadSkip }

func (s *Store) deletes() bool { return s.options.Table.AfterSend == "delete" }

// scalar returns the value of a query for one row and column.
func (s *Store) scalar(ctx context.Context, query string) (value string, found bool, err error) {
	err = s.db.Read(ctx, query, func(values [][]byte) error {
		value, found = string(values[0]), true
		return nil
	})
	return value, found, err
}

// exists reports whether a query has a row, given its text after FROM.
func (s *Store) exists(ctx context.Context, from string) (bool, error) {
	_, found, err := s.scalar(ctx, "SELECT 1 FROM "+from+" LIMIT 1")
	return found, err
}

// integer reads a number from the database. NULL is 0.
func integer(value []byte) int64 {
	if value == nil {
		return 0
	}
	n, _ := strconv.ParseInt(string(value), 10, 64)
	return n
}

// AwaitStandby implements event.Store.
func (s *Store) AwaitStandby(ctx context.Context) error { return s.db.AwaitStandby(ctx) }
