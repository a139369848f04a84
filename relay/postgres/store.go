package postgres

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/db/locksession"
	"github.com/postrider/postrider/relay/internal/ops/preflight"
	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/table/sqlstore"
)

var (
	_ relay.LaneStore = (*Store)(nil)
	_ relay.Admin     = (*Store)(nil)
)

// Store is an outbox table on PostgreSQL.
type Store struct {
	options relay.StoreOptions
	config  *pgx.ConnConfig
	db      *db
	layout  *layout
	reader  *reader
	marks   markTexts
	engine  *engine
	keeper  *keeper
	owner   locksession.Owner[session]

	unsure  unsure
	unknown sqlstore.UnknownScan
	counted atomic.Pointer[countedFrom]

	started   sync.Mutex
	beginning bool // the cursor is placed

	clock  clock
	closed sync.Once

	claims   sqlstore.Claims
	policies policyWatch
}

// withDefaults fills in what StoreOptions promises.
func withDefaults(o relay.StoreOptions) relay.StoreOptions {
	if o.Claim == "" {
		o.Claim = relay.ClaimSingle
	}
	if o.OnDead == "" {
		o.OnDead = relay.OnDeadHold
	}
	if o.ClaimTimeout == 0 {
		o.ClaimTimeout = 60 * time.Second
	}
	o.ClaimTimeout = max(o.ClaimTimeout, time.Second)
	if o.StatementTimeout <= 0 {
		o.StatementTimeout = 30 * time.Second
	}
	if o.Name == "" {
		o.Name = "outbox"
	}
	return o
}

// Open connects, checks the table and everything else that can be seen before the first event, and
// returns a store that reads nothing yet. Problems that a person must solve are *relay.SetupError; one
// of kind relay.SetupUnreachable may pass by waiting.
func Open(ctx context.Context, o relay.StoreOptions) (*Store, error) {
	o = withDefaults(o)
	if o.Claim == relay.ClaimLanes && o.Lanes < 1 {
		return nil, &relay.SetupError{Kind: relay.SetupUsage, Thing: "relay.lanes", Reason: fmt.Sprintf("must be at least 1, got %d", o.Lanes),
			Fix: "set it to the number of partitions of the control topic"}
	}
	config, err := connConfig(o)
	if err != nil {
		return nil, err
	}
	conn, pooled, err := probe(ctx, config, o)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close(context.WithoutCancel(ctx)) }()
	if pooled && o.Claim == relay.ClaimSingle && !o.ReadOnly {
		if err := preflight.Run(ctx, []preflight.Check{
			{ID: "database.server", RelayOnly: true, Run: poolerRefusal},
		}); err != nil {
			return nil, err
		}
	}
	looking, cancel := context.WithTimeout(ctx, o.StatementTimeout+grace)
	defer cancel()
	l, err := newLayout(looking, conn, o)
	if err != nil {
		return nil, err
	}
	l.tagged = l.tag() != ""
	d, err := openDB(ctx, config, o, pooled, l.catalog.charset)
	if err != nil {
		return nil, err
	}
	s := &Store{options: o, config: config, layout: l, marks: newMarkTexts(l), db: d}
	s.reader = newReader(s.db, l, &s.clock)
	s.engine = &engine{
		rows: claimer{s.reader, s}, claims: o.Claim == relay.ClaimRows, gapless: l.gapless,
		delays: !l.own, bounds: usualBounds, tracker: newTracker(0),
	}
	if o.Claim == relay.ClaimLanes {
		s.engine.lanes = newLaneSet(o.Lanes, nil)
	}
	s.keeper = newKeeper(s)
	if share.From(ctx) != nil {
		s.keeper.every = sharedKeepEvery
	}
	if pooled && !o.ReadOnly {
		s.keeper.warnings = append(s.keeper.warnings, poolerWarning)
	}
	if err := s.keeper.noteRights(ctx); err != nil {
		s.db.close()
		return nil, fmt.Errorf("open the table: %w", err)
	}
	return s, nil
}

const poolerWarning = "the connection goes through a pooler, so no advisory lock excludes relays with a different relay.claim or outbox.name; " +
	"stop all relays before changing either, or connect directly to PostgreSQL"

func poolerRefusal() error {
	return &relay.SetupError{Kind: relay.SetupUsage, Thing: "database.url",
		Reason: "the connection goes through a pooler, which cannot hold the advisory lock that gives this relay exclusive use of the table",
		Fix:    "connect directly to PostgreSQL\nor set relay.claim: lanes"}
}

// Notices are facts that a person should know of, to be logged once at the start: which way of reading was
// chosen, columns left out, what a column's type does to payloads.
func (s *Store) Notices() []string {
	out := slices.Clone(s.layout.notices)
	if s.db.pooled {
		out = append(out, "the connection goes through a pooler: prepared statements are disabled and settings are applied per transaction")
	}
	return out
}

// Warnings are facts that a person should change, to be logged once at the start.
func (s *Store) Warnings() []string { return slices.Concat(s.layout.warnings, s.keeper.warnings) }

// SweepFound counts new rows below the cursor that only the slow sweep found. Rows that a person makes new by
// SQL are among them; otherwise it stays 0, and anything else is a bug.
func (s *Store) SweepFound() int64 { return s.engine.sweepFound() }

// Fetch implements relay.Store.
func (s *Store) Fetch(ctx context.Context, f relay.Fetch) (relay.Fetched, error) {
	if f.Limit < 1 {
		return relay.Fetched{}, fmt.Errorf("fetch: limit must be at least 1, got %d", f.Limit)
	}
	s.unsure.keep(f.Busy)
	if s.engine.owned().none() {
		return relay.Fetched{}, nil
	}
	if s.owner.Away() {
		return relay.Fetched{}, fmt.Errorf("fetch: %w", errAway)
	}
	if err := s.begin(ctx); err != nil {
		return relay.Fetched{}, err
	}
	if err := s.checkVisible(ctx, policyCheckEvery); err != nil {
		s.owner.Suspect()
		return relay.Fetched{}, err
	}
	if s.policies.changed.Swap(false) { // the cursor may have passed hidden rows
		s.reader.sentinel.tripped = true
	}
	f, due := s.claims.Begin(s.layout.hexFetch(f))
	s.engine.retryClaims(due)
	got, err := s.fetchValidated(ctx, f)
	if err != nil {
		s.owner.Suspect()
		return relay.Fetched{}, err
	}
	return s.layout.rawFetched(s.claims.End(got)), nil
}

// begin places the cursor before the first read.
func (s *Store) begin(ctx context.Context) error {
	s.started.Lock()
	defer s.started.Unlock()
	if s.beginning || s.options.Claim == relay.ClaimLanes { // there Own places it
		return nil
	}
	cursor, early, err := s.keeper.start(ctx)
	if err != nil {
		return err
	}
	s.engine.reset(cursor, early)
	s.keeper.run()
	s.beginning = true
	return nil
}

// databaseNow guesses the server's clock between two reads of it. It only decides when to look; what is due
// is decided by the server.
func (s *Store) databaseNow() time.Time { return s.clock.now() }

// Close implements relay.Store. It may be called twice.
func (s *Store) Close() error {
	s.closed.Do(func() {
		s.keeper.stop()
		s.owner.Release()
		s.db.close()
	})
	return nil
}

// clock follows the server's.
type clock struct {
	mu     sync.Mutex
	offset time.Duration
}

func (c *clock) set(server time.Time) {
	if server.IsZero() {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.offset = time.Until(server)
}

func (c *clock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Now().Add(c.offset).UTC()
}
