package mysql

import (
	"context"
	"database/sql"
	"fmt"
	"slices"
	"sync/atomic"

	driver "github.com/go-sql-driver/mysql"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/locksession"
	"github.com/postrider/postrider/relay/internal/source/db/primary"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/source/table/scan"
)

// tableDriver implements table.Driver. Its methods may be called from several goroutines.
type tableDriver struct {
	backend.NoRowSecurity
	config  *driver.Config // of a session; holds the password, never shown
	server  server
	options event.StoreOptions
	table   atomic.Pointer[layout]
	db      *sql.DB
	shared  *serverPool // behind db, if other outboxes use it too

	rowImageDenied error // This is set if the user may not apply binlog_row_image=minimal.

	scan.Scanner
	untimed untimed
	moves   primary.Moves

	owner locksession.Owner[*lockSession]
}

// TableAccess connects on behalf of the relay's store.
func TableAccess(ctx context.Context, o event.StoreOptions) (table.Driver, error) {
	o = table.WithDefaults(o)
	config, err := parseURL(o.URL)
	if err != nil {
		return nil, err
	}
	s := &tableDriver{config: config, options: o}
	bounded, cancel := s.bound(ctx)
	defer cancel()
	if err := s.open(bounded); err != nil {
		_ = s.Close()
		if ctx.Err() != nil { // nothing is known of the server then
			return nil, err
		}
		return nil, s.explainOpen(err)
	}
	return s, nil
}

func (s *tableDriver) explainOpen(err error) error {
	if s.db != nil && tookTooLong(err) { // the server has answered before
		return diagnosis.Unreachable.New(fmt.Sprintf("table %q", s.options.Table.Name),
			fmt.Sprintf("query timed out after %s, although the server is reachable", s.options.StatementTimeout)).Wrap(err).
			Say("wait for the blocking ALTER TABLE or LOCK TABLES to finish; find it with SHOW PROCESSLIST")
	}
	privileges := markPrivileges
	if s.options.Table.AfterSend == "delete" && !s.options.ReadOnly {
		privileges = append(slices.Clip(privileges), "DELETE")
	}
	err = nameLogin(setup(err, s.config), s.options.URL)
	adviseGrant(err, privileges, s.options.Table.Name)
	return err
}

func (s *tableDriver) open(ctx context.Context) (err error) {
	o := s.options
	if s.server, err = probe(ctx, s.config); err != nil {
		return err
	}
	s.server.configure(s.config, o, s.options.StatementTimeout)
	if err := s.server.zone(ctx, s.config, o.Table); err != nil {
		return err
	}
	if err := s.useMinimalRowImage(ctx); err != nil {
		return err
	}
	if s.db, err = open(s.config); err != nil {
		return err
	}
	c, err := readCatalog(ctx, s.db, s.server, o.Table.Name)
	if err != nil {
		return err
	}
	s.table.Store(&layout{table: c.table(), catalog: c})
	if createdAt, _ := c.column(c.names().Column(o.Table.Columns.CreatedAt)); createdAt.utc && o.Table.TimeZone == "" {
		s.config.Params["time_zone"] = "'+00:00'" // the product's own table, with a column or a word changed
	}
	// From here on a session that finds itself on a read-only server after a fail-over is dropped, and
	// the next one looks for the primary.
	s.config.RejectReadOnly = true
	_ = s.db.Close()
	return s.openPool()
}

// Plan implements table.Driver.
func (s *tableDriver) Plan(ctx context.Context, t *table.Layout) (table.Plan, error) {
	ctx, cancel := s.bound(ctx)
	defer cancel()
	l, err := newLayout(ctx, s.db, s.server, s.layout().catalog, t)
	if err == nil {
		s.table.Store(l)
	}
	return table.Plan{Scanner: s, Marker: s, Describe: s.describe, Blockers: s.blockers, Lookup: s.queryPrimary}, err
}

// replan chooses the indexes again, after one was dropped.
func (s *tableDriver) replan(ctx context.Context) error {
	l := *s.layout()
	c, err := readCatalog(ctx, s.db, s.server, s.options.Table.Name)
	if err != nil {
		return err
	}
	l.catalog.indexes = c.indexes
	l.choosePlan()
	l.describeScan()
	s.table.Store(&l)
	return nil
}

func (s *tableDriver) layout() *layout { return s.table.Load() }

// Close releases the ownership and closes the connections. It may be called twice.
func (s *tableDriver) Close() error {
	s.owner.Release()
	if s.db == nil {
		return nil
	}
	return s.db.Close()
}

// bound gives a statement its limit of time.
func (s *tableDriver) bound(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, s.options.StatementTimeout)
}

// inTx runs f in a READ COMMITTED transaction, again if it was the victim of a lock.
func (s *tableDriver) inTx(ctx context.Context, f func(*sql.Tx) error) error {
	err := again(ctx, func() error {
		tx, err := s.db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer func() { _ = tx.Rollback() }()
		if err := f(tx); err != nil {
			return err
		}
		return tx.Commit()
	})
	if err != nil && event.AsRejected(err) == nil {
		s.suspect()
	}
	return err
}
