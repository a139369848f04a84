package mysql

import (
	"context"
	"database/sql"
	"fmt"
	"sync/atomic"
	"time"

	driver "github.com/go-sql-driver/mysql"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/db/locksession"
	"github.com/postrider/postrider/relay/internal/db/markerr"
	"github.com/postrider/postrider/relay/internal/table/sqlstore"
)

var (
	_ relay.LaneStore = (*Store)(nil)
	_ relay.Admin     = (*Store)(nil)
)

// Store is an outbox table on a MySQL or MariaDB server. Its methods may be called from several
// goroutines.
type Store struct {
	config       *driver.Config // of a session; holds the password, never shown
	timeout      time.Duration  // a statement's
	claimTimeout time.Duration
	server       server
	options      relay.StoreOptions
	table        atomic.Pointer[layout]
	lanes        atomic.Pointer[[]int32] // that are its own
	db           *sql.DB
	shared       *serverPool // behind db, if other outboxes use it too

	// Only Fetch uses these, and there is one Fetch at a time.
	floor floor
	bytes float64 // of an event, a moving average
	cut   cut     // what the last Fetch left out for its size
	keys  keyList
	// keyless are rows without a key that were returned and are busy.
	keyless []uint64
	// judgedFrom is the first row that another relay may have judged since the last look; 0 for any.
	judgedFrom uint64

	untimed untimed

	owner locksession.Owner[*lockSession]

	parked  sqlstore.Retries[uint64]
	unknown sqlstore.UnknownScan

	claims sqlstore.Claims
}

// cut is a row that did not fit, how many rows that Fetch asked for to see it, and whether the next one
// asked for too few.
type cut struct {
	row    uint64
	page   int
	missed bool
}

// Open connects and checks the table. Problems that a person must solve are *relay.SetupError; one of
// kind SetupUnreachable may pass by itself.
func Open(ctx context.Context, o relay.StoreOptions) (*Store, error) {
	return openWith(ctx, o, (*Store).look)
}

// inspection reads the table and sets the store's layout.
type inspection func(*Store, context.Context) error

func openWith(ctx context.Context, o relay.StoreOptions, look inspection) (*Store, error) {
	config, err := parseURL(o.URL)
	if err != nil {
		return nil, err
	}
	s := &Store{
		config: config, options: o,
		timeout: o.StatementTimeout, claimTimeout: o.ClaimTimeout,
	}
	if s.timeout <= 0 {
		s.timeout = 30 * time.Second
	}
	if s.claimTimeout <= 0 {
		s.claimTimeout = 60 * time.Second
	}
	s.claimTimeout = max(s.claimTimeout, time.Second)
	if o.Claim == "" {
		s.options.Claim = relay.ClaimSingle
	}
	if o.Claim == relay.ClaimLanes && o.Lanes < 1 {
		return nil, usage("relay.lanes", fmt.Sprintf("must be at least 1, got %d", o.Lanes), "set it to the number of partitions of the control topic")
	}
	s.lanes.Store(&[]int32{})
	bounded, cancel := s.bound(ctx)
	defer cancel()
	if err := s.open(bounded, s.options, look); err != nil {
		_ = s.Close()
		if ctx.Err() != nil { // nothing is known of the server then
			return nil, err
		}
		if s.db != nil && tookTooLong(err) { // the server has answered before
			return nil, &relay.SetupError{Kind: relay.SetupUnreachable, Thing: fmt.Sprintf("table %q", o.Table.Name), Err: err,
				Reason: fmt.Sprintf("query timed out after %s, although the server is reachable", s.timeout),
				Fix:    "wait for the blocking ALTER TABLE or LOCK TABLES to finish; find it with SHOW PROCESSLIST"}
		}
		return nil, nameTable(setup(err, config), o.Table.Name, config)
	}
	return s, nil
}

func (s *Store) open(ctx context.Context, o relay.StoreOptions, look inspection) error {
	var err error
	if s.server, err = probe(ctx, s.config); err != nil {
		return err
	}
	s.server.configure(s.config, o, s.timeout)
	if err := s.server.zone(ctx, s.config, o.Table); err != nil {
		return err
	}
	if s.db, err = open(s.config); err != nil {
		return err
	}
	if err := look(s, ctx); err != nil {
		return err
	}
	if c, _ := s.layout().catalog.column(s.layout().cols.CreatedAt); c.utc && o.Table.TimeZone == "" {
		s.config.Params["time_zone"] = "'+00:00'" // the product's own table, with a column or a word changed
	}
	// From here on a session that finds itself on a read-only server after a fail-over is dropped, and
	// the next one looks for the primary.
	s.config.RejectReadOnly = true
	_ = s.db.Close()
	return s.openPool(ctx)
}

// look checks the table as it is now.
func (s *Store) look(ctx context.Context) error {
	l, err := newLayout(ctx, s.db, s.server, s.options)
	if err != nil {
		return err
	}
	s.table.Store(l)
	return nil
}

func (s *Store) layout() *layout { return s.table.Load() }

// Notices are facts about this server and table that its operator should know; logged at start.
func (s *Store) Notices() []string { return s.layout().notices }

// Close releases the ownership and closes the connections. It may be called twice.
func (s *Store) Close() error {
	s.owner.Release()
	if s.db == nil {
		return nil
	}
	return s.db.Close()
}

// bound gives a statement its limit of time.
func (s *Store) bound(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, s.timeout)
}

// inTx runs f in a READ COMMITTED transaction, again if it was the victim of a lock.
func (s *Store) inTx(ctx context.Context, f func(*sql.Tx) error) error {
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
	if err != nil && markerr.AsRejected(err) == nil {
		s.suspect()
	}
	return err
}
