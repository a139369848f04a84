package postgres

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db/locksession"
	"github.com/postrider/postrider/relay/internal/source/db/primary"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgconnect"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgscan"
	"github.com/postrider/postrider/relay/internal/source/table"
)

// minVersion is the first PostgreSQL with xid8 and pg_current_snapshot.
const minVersion = 13

// tableDriver implements table.Driver. Its methods may be called from several goroutines.
type tableDriver struct {
	options event.StoreOptions
	config  *pgx.ConnConfig
	db      *db
	layout  *layout
	reader  *reader
	marks   markTexts
	scanner *pgscan.Scanner
	keeper  *keeper
	owner   locksession.Owner[session]

	lockless bool     // the sessions are shared, so they can hold no lock
	warnings []string // about the server

	moves    primary.Moves // for a mapped table; the scanner of a plain one has its anchor
	unsure   unsure
	counted  atomic.Pointer[countedFrom]
	searched atomic.Pointer[searchedFrom]

	started   sync.Mutex
	beginning bool // the cursor is placed

	clock  clock
	closed sync.Once

	policies policyWatch
}

// TableAccess connects on behalf of the relay's store.
func TableAccess(ctx context.Context, o event.StoreOptions) (table.Driver, error) {
	o = table.WithDefaults(o)
	p, err := pgconnect.Open(ctx, o, minVersion)
	if err != nil {
		return nil, err
	}
	defer func() { _ = p.Conn.Close(context.WithoutCancel(ctx)) }()
	looking, cancel := context.WithTimeout(ctx, o.StatementTimeout+grace)
	defer cancel()
	c, err := readCatalog(looking, p.Conn, o.Table.Name, tablePrivileges(o)...)
	if err != nil {
		return nil, err
	}
	var warnings []string
	if !o.ReadOnly {
		if warnings, err = functionWarnings(looking, p.Conn); err != nil {
			return nil, err
		}
		if p.SharedSessions {
			warnings = append(warnings, poolerWarning)
		}
	}
	unprepared := p.Config.Copy() // The mapped layout's statements contain their row ids, so none is run twice.
	unprepared.DefaultQueryExecMode = pgx.QueryExecModeExec
	d, err := openDB(ctx, unprepared, o, p.Pooled, c.charset)
	if err != nil {
		return nil, err
	}
	l := &layout{catalog: c, table: c.quoted(), delete: o.Table.AfterSend == "delete", zone: cmp.Or(o.Table.TimeZone, c.zone)}
	return &tableDriver{options: o, config: p.Config, layout: l, db: d, lockless: p.SharedSessions, warnings: warnings}, nil
}

// Plan implements table.Driver.
func (s *tableDriver) Plan(ctx context.Context, t *table.Layout) (table.Plan, error) {
	l, o := s.layout, s.options
	l.setColumns(t)
	if err := s.db.withConn(ctx, l.check); err != nil {
		return table.Plan{}, err
	}
	prepared, err := openDB(ctx, s.config, o, s.db.pooled, l.catalog.charset)
	if err != nil {
		return table.Plan{}, err
	}
	s.db.close()
	s.db, s.marks, s.reader = prepared, newMarkTexts(l), newReader(prepared, l, &s.clock)
	s.scanner = s.newScanner(claimer{s.reader, s})
	if s.keeper = newKeeper(s); o.Shared != nil {
		s.keeper.every = sharedKeepEvery
	}
	if err := s.keeper.noteRights(ctx); err != nil {
		return table.Plan{}, fmt.Errorf("open the table: %w", err)
	}
	if s.db.pooled {
		l.notice("the connection goes through a pooler: prepared statements are disabled and settings are applied per transaction")
	}
	t.Diagnoses.Warn(l.warnings...)
	return table.Plan{Scanner: s, Marker: s, Describe: s.describe, Blockers: s.blockers, Counts: s.counts, SweepFound: s.scanner.Recovered}, nil
}

func (s *tableDriver) newScanner(source pgscan.Source) *pgscan.Scanner {
	l := s.layout
	o := pgscan.Options{Claims: l.claim == event.ClaimRows, Unordered: l.gapless, TrackDelays: !l.own, Schedules: l.is.Scheduled != "FALSE"}
	o.Rule, o.Holds = l.Rule, &l.Lookahead.Holds
	o.Holds.EncodeKey, o.Holds.DecodeID = l.binary.key.encode, l.binary.eventID.decode
	o.FindEarly = o.Schedules && !l.own && (l.statusIndex || l.hasTimeIndex())
	if l.claim == event.ClaimLanes {
		o.Lanes = pgscan.NewLaneSet(l.lanes, nil, l.binary.key.decode)
	}
	return pgscan.New(source, o)
}

const poolerWarning = "the connection goes through a pooler, so no advisory lock excludes relays with a different relay.claim or outbox.name; " +
	"stop all relays before changing either or relay.after_send, or connect directly to PostgreSQL, " +
	"or add pool_mode=session to database.url if each client keeps its session"

func poolerRefusal() error {
	return diagnosis.Usage.New("database.url",
		"the connection goes through a pooler, which may not hold the advisory lock that gives this relay exclusive use of the table").
		Say("connect directly to PostgreSQL\nor set relay.claim: lanes\n" +
			"or, if each client keeps its session (PgBouncer in session mode, Neon's direct endpoint), set pool_mode=session in database.url")
}

// Fetch implements table.Scanner.
func (s *tableDriver) Fetch(ctx context.Context, f event.Fetch) (event.Fetched, error) {
	s.unsure.keep(f.Busy)
	if s.owner.Away() {
		return event.Fetched{}, fmt.Errorf("fetch: %w", s.owner.Explain(errAway))
	}
	if err := s.begin(ctx); err != nil {
		return event.Fetched{}, err
	}
	if err := s.checkVisible(ctx, policyCheckEvery); err != nil {
		s.owner.Suspect()
		return event.Fetched{}, err
	}
	if s.policies.changed.Swap(false) { // the cursor may have passed hidden rows
		s.reader.sentinel.tripped = true
	}
	f, due := s.layout.Claims.Begin(s.layout.hexFetch(f))
	s.scanner.Reread(due)
	got, err := s.fetchValidated(ctx, f)
	if err != nil {
		s.owner.Suspect()
		return event.Fetched{}, err
	}
	return s.layout.rawFetched(s.layout.Claims.End(got)), nil
}

// begin places the cursor before the first read.
func (s *tableDriver) begin(ctx context.Context) error {
	s.started.Lock()
	defer s.started.Unlock()
	if s.beginning || s.options.Claim == event.ClaimLanes { // there Own places it
		return nil
	}
	cursor, early, err := s.keeper.start(ctx)
	if err != nil {
		return err
	}
	s.scanner.Reset(cursor, early)
	s.keeper.run()
	s.beginning = true
	return nil
}

// Close may be called twice.
func (s *tableDriver) Close() error {
	s.closed.Do(func() {
		if s.keeper != nil {
			s.keeper.stop()
		}
		s.owner.Release()
		s.db.close()
	})
	return nil
}

// clock estimates the server's time between two reads of it. It only decides when to read; the server decides what is due.
type clock struct{ offset atomic.Int64 }

func (c *clock) set(server time.Time) {
	if !server.IsZero() {
		c.offset.Store(int64(time.Until(server)))
	}
}

func (c *clock) now() time.Time { return time.Now().Add(time.Duration(c.offset.Load())).UTC() }
