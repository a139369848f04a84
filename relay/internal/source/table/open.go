package table

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// Open connects, checks the table and chooses its layout. Unless o is read-only, it creates a companion table if the
// layout needs one. A problem that an operator must solve is a Diagnosis.
func Open(ctx context.Context, connect Connect, o event.StoreOptions) (*Store, error) {
	if o.Table.Own && !mapping.Extended(o.Table) {
		return open(ctx, connect, o, func(s *Store) (bool, error) {
			if reason := s.whyNotPlain(); reason != "" {
				return false, s.usage(reason, diagnosis.Say("use ALTER TABLE to restore the definition that ").Run("postrider schema print").Say(" shows\n"+
					"or keep it, and set outbox.order_by: "+s.m.Columns.ID+", which reads the table as a mapped one"))
			}
			return false, nil
		})
	}
	s, err := open(ctx, connect, o, func(s *Store) (bool, error) { return s.chooseLayout(ctx, false) })
	adviseCompanion(err, o)
	return s, err
}

// OpenParked is Open for a table that holds copies of another table's events, and so follows that table's rule for schedules.
func OpenParked(ctx context.Context, connect Connect, o event.StoreOptions, parked event.Table) (*Store, error) {
	rule := mapping.ScheduleRule(o.Table)
	o.Table = parked
	return open(ctx, connect, o, func(s *Store) (bool, error) {
		s.rule = rule
		return s.chooseLayout(ctx, false)
	})
}

// OpenMapped is Open with the mapped layout for any table.
func OpenMapped(ctx context.Context, connect Connect, o event.StoreOptions) (*Store, error) {
	return open(ctx, connect, o, func(s *Store) (bool, error) { return s.chooseLayout(ctx, true) })
}

// Describe reads the table's definition, and checks nothing else.
func Describe(ctx context.Context, connect Connect, o event.StoreOptions) (db.Catalog, error) {
	o.Claim, o.ReadOnly = event.ClaimSingle, true
	s, err := newStore(ctx, connect, o)
	if err != nil {
		return db.Catalog{}, err
	}
	defer func() { _ = s.Close() }()
	return s.Catalog, nil
}

// open calls isMapped only if the table has the mapped columns.
func open(ctx context.Context, connect Connect, o event.StoreOptions, isMapped func(*Store) (bool, error)) (*Store, error) {
	if o.Claim == event.ClaimLanes && o.Lanes < 1 {
		return nil, diagnosis.Usage.New("relay.lanes", fmt.Sprintf("must be at least 1, got %d", o.Lanes)).
			Say("set it to the number of partitions of the control topic")
	}
	s, err := newStore(ctx, connect, o)
	if err != nil {
		return nil, err
	}
	var mapped bool
	unresolved := s.resolve(ctx)
	if unresolved == nil {
		mapped, err = isMapped(s)
	}
	if err == nil {
		err = s.check(ctx, unresolved, mapped)
	}
	if err == nil && mapped {
		s.lookahead.ByTime = s.skipsDistantRows() && s.hasTimeIndex() && !s.rule.Own
		err = s.recoverStates(ctx)
	}
	if err != nil {
		_ = s.Close()
		return nil, err
	}
	s.lookahead.Rule = s.rule
	s.chooseShareLock(ctx)
	return s, nil
}

// chooseLayout reports whether the layout is mapped, and finds the companion tables.
func (s *Store) chooseLayout(ctx context.Context, always bool) (mapped bool, err error) {
	if err := s.findCompanion(ctx); err != nil {
		return false, err
	}
	if mapped, err = s.needsMapping(ctx); err != nil {
		return false, err
	}
	if always || mapped || s.rules().ShowsDiscard() == "FALSE" {
		err = s.findFormerCompanion(ctx)
	}
	return always || mapped || s.former != "", err
}

// WithDefaults fills in what event.StoreOptions promises.
func WithDefaults(o event.StoreOptions) event.StoreOptions {
	o.Name, o.Claim, o.OnDead = cmp.Or(o.Name, "outbox"), cmp.Or(o.Claim, event.ClaimSingle), cmp.Or(o.OnDead, event.OnDeadHold)
	o.ClaimTimeout = max(cmp.Or(max(o.ClaimTimeout, 0), time.Minute), time.Second)
	o.StatementTimeout = cmp.Or(max(o.StatementTimeout, 0), 30*time.Second)
	return o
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

// newStore connects. The store has the mapped layout until planPlain replaces it.
func newStore(ctx context.Context, connect Connect, o event.StoreOptions) (*Store, error) {
	o = WithDefaults(o)
	driver, err := connect(ctx, o)
	if err != nil {
		return nil, err
	}
	catalog := driver.Catalog()
	s := &Store{
		dialect: dialect{Catalog: catalog, sql: catalog.Dialect, formats: map[string]*db.TimeFormat{}},
		db:      driver, options: o, rule: mapping.ScheduleRule(o.Table), states: o.Table.States, companion: CompanionName(catalog.Engine, catalog.Table),
		lanes: newLanes(o), claims: &sqlstore.Claims{},
	}
	s.diagnoses.Note(catalog.Notices...)
	s.diagnoses.Warn(catalog.Warnings...)
	m := &mapped{Store: s, passRows: defaultPassRows, maxPause: defaultMaxPause}
	s.layout, s.plan = m, Plan{Scanner: m, Marker: m}
	return s, nil
}

func (s *Store) catalog() mapping.Catalog {
	var names []string
	for _, c := range s.Columns {
		names = append(names, c.Name)
	}
	return mapping.CatalogOf(s.Table, names)
}

// resolve matches the mapping against the table, and chooses the order and the tag.
func (s *Store) resolve(ctx context.Context) (err error) {
	catalog := s.catalog()
	catalog.Hidden = func(column string) error { // MySQL's catalog leaves out the columns that the user has no privilege on.
		if err := s.checkReadable(ctx, []string{column}); diagnosis.As(err) != nil {
			return err
		}
		return nil
	}
	if s.m, err = mapping.Resolve(s.options.Table, catalog); err != nil {
		return err
	}
	s.diagnoses.Note(s.m.Notices...)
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
