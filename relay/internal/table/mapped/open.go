package mapped

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/db"
	"github.com/postrider/postrider/relay/internal/table/mapping"
	"github.com/postrider/postrider/relay/internal/table/sqlstore"
	"github.com/postrider/postrider/relay/mysql"
	"github.com/postrider/postrider/relay/postgres"
	"github.com/postrider/postrider/relay/sqlite"
)

// ErrNotNeeded means that the database's own store serves the table, or has to say what is wrong with it.
var ErrNotNeeded = errors.New("the table does not need the store for mapped tables")

// Open connects and checks the table. Unless o is read-only, it creates the companion table.
func Open(ctx context.Context, o relay.StoreOptions) (*Store, error) { return open(ctx, o, true) }

// OpenIfNeeded is Open, but returns ErrNotNeeded for a table that the database's own store serves.
func OpenIfNeeded(ctx context.Context, o relay.StoreOptions) (*Store, error) {
	if o.Table.Own && !mapping.Extended(o.Table) {
		return nil, ErrNotNeeded
	}
	return open(ctx, o, false)
}

// Describe reads the table's definition, and checks nothing else.
func Describe(ctx context.Context, o relay.StoreOptions) (db.Catalog, error) {
	o.Claim, o.ReadOnly = relay.ClaimSingle, true
	conn, err := connect(ctx, o)
	if err != nil {
		return db.Catalog{}, err
	}
	defer func() { _ = conn.Close() }()
	return conn.Catalog(), nil
}

func open(ctx context.Context, o relay.StoreOptions, always bool) (_ *Store, err error) {
	o.Claim = cmp.Or(o.Claim, relay.ClaimSingle)
	o.ClaimTimeout = max(cmp.Or(o.ClaimTimeout, time.Minute), time.Second)
	conn, err := connect(ctx, o)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = conn.Close()
		}
	}()
	s := newStore(conn, o)
	if err := s.findCompanion(ctx); err != nil {
		return nil, err
	}
	unresolved := s.resolve()
	needed := mapping.Extended(o.Table)
	if unresolved == nil {
		if needed, err = s.needed(ctx); err != nil {
			return nil, err
		}
		if always || needed || s.markedDiscarded() == "FALSE" {
			if err := s.findFormerCompanion(ctx); err != nil {
				return nil, err
			}
			needed = needed || s.former != ""
		}
	}
	if !always && !needed {
		return nil, ErrNotNeeded
	}
	if err := s.check(ctx, unresolved); err != nil {
		return nil, err
	}
	if err := s.recoverStates(ctx); err != nil {
		return nil, err
	}
	return s, nil
}

// recoverStates makes the companion describe the same events after the table or its mapping has changed.
func (s *Store) recoverStates(ctx context.Context) error {
	for _, step := range []func(context.Context) error{s.takeOverCompanion, s.adoptCompanion, s.rematchCompanion} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func newStore(conn sqlstore.Access, o relay.StoreOptions) *Store {
	catalog := conn.Catalog()
	return &Store{
		dialect: dialect{Catalog: catalog, sql: catalog.Dialect(), formats: map[string]*db.TimeFormat{}},
		db:      conn, options: o, states: o.Table.States, companion: CompanionName(catalog.Engine, catalog.Table),
		notices: slices.Clone(catalog.Notices), warnings: catalog.Warnings, passRows: defaultPassRows, maxPause: defaultMaxPause,
	}
}

func connect(ctx context.Context, o relay.StoreOptions) (sqlstore.Access, error) {
	switch db.EngineOf(o.URL) {
	case outbox.Postgres:
		return postgres.TableAccess(ctx, o)
	case outbox.MySQL:
		return mysql.TableAccess(ctx, o)
	case outbox.SQLite:
		return sqlite.TableAccess(ctx, o)
	}
	return nil, ErrNotNeeded
}

// resolve matches the mapping against the table, and chooses the order and the tag.
func (s *Store) resolve() (err error) {
	var names []string
	for _, c := range s.Columns {
		names = append(names, c.Name)
	}
	if s.m, err = mapping.Resolve(s.options.Table, mapping.CatalogOf(s.Table, names)); err != nil {
		return err
	}
	s.notices = append(s.notices, s.m.Notices...)
	s.chooseOrder()
	s.tagColumn = s.chooseTag()
	return nil
}

// chooseTag prefers a column that an operator would not edit to repair an event.
func (s *Store) chooseTag() string {
	c, separate := &s.m.Columns, s.separateEventID()
	switch {
	case !separate && !slices.ContainsFunc(s.m.ID, func(column string) bool { return s.kind(column) == db.KindInteger }):
		return "" // the same id is the same event
	case separate && c.EventID != "":
		return c.EventID
	case c.CreatedAt != "" && c.CreatedAt != c.UpdatedAt && !s.column(c.CreatedAt).AutoUpdate:
		return c.CreatedAt
	}
	return s.m.Inputs[s.m.InputsOf(mapping.Payload, mapping.EventID)[0]]
}
