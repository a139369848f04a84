package table

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

// mapped is the layout of tables that other software designed: any key, any order columns and any way of marking a row
// as sent. It never alters the table, and keeps the state of events that fail in a companion table. It is its own
// Scanner and Marker, in SQL that every db.Dialect can spell. The outbox table has the alias t, and the companion c.
type mapped struct {
	*Store
	unknown unknownCount

	mu     sync.Mutex
	failed []event.RowID // since the last Fetch

	// Only Fetch, Own and Rescan use these, and never at the same time.
	pass      pass
	maxPause  time.Duration
	passRows  int
	rowBytes  int64 // the average size in the last load
	nextSweep time.Time
	sweptTo   event.RowID
}

func (s *mapped) Own(ctx context.Context, _ []event.OwnLane) error { return s.Rescan(ctx) }

func (s *mapped) Rescan(context.Context) error {
	s.pass = pass{}
	return nil
}

// Low is empty because every pass starts at the oldest unsent row.
func (s *mapped) Low() string { return "" }

// blockers lists only rows without a key if row ids are opaque: the relay could not tell which rows of a key are older,
// and would block those too. Fetch reports the others when it reaches them.
func (s *mapped) blockers(ctx context.Context, limit int) (doubts []event.Doubt, err error) {
	states := "'FAILED', 'SENDING', 'DEAD'"
	if s.opaqueRows() {
		if states = "'SENDING'"; len(s.ownValues(s.states.Sending)) == 0 {
			return nil, nil
		}
	}
	ids, err := s.rowIDs(ctx, fmt.Sprintf("SELECT %s FROM %s WHERE %s AND %s IN (%s) ORDER BY %s", s.rowID(), s.joined(""), s.listed(), s.state(), states, s.orderBy()))
	if err != nil {
		return nil, err
	}
	for part := range slices.Chunk(ids, idsPerStatement) {
		rows, err := s.lookup(ctx, part, keyFields...)
		if err != nil {
			return nil, err
		}
		for _, id := range part {
			switch r := rows[id]; {
			case len(doubts) >= limit:
				return doubts, nil
			case r == nil || !state.Blocks(r.State, s.skipsDead()) || !s.lanes.owns(id, r.Key):
			case r.Key == nil && r.State == event.StateSending, r.Key != nil && !s.opaqueRows():
				doubts = append(doubts, blocker(&r.Event, r.dueIn))
			}
		}
	}
	return doubts, nil
}

func (s *mapped) find(ctx context.Context, ids []event.RowID, withEventIDs bool) (map[event.RowID]*event.Event, error) {
	var fields []mapping.Field
	if withEventIDs {
		fields = []mapping.Field{mapping.EventID}
	}
	rows, err := s.lookup(ctx, ids, fields...)
	found := make(map[event.RowID]*event.Event, len(rows))
	for id, r := range rows {
		found[id] = &r.Event
	}
	return found, err
}

func (s *mapped) opaqueRows() bool { return !s.integerID() || s.order[0] != s.m.ID[0] }

func (s *mapped) describe(a *sqlstore.Admin) {
	table, is := s.Table+" t", s.schedules()
	a.Dialect = sqlstore.Dialect{
		Table: table, Row: s.rowID(), Key: sqlstore.KeyExpr(&s.m.Columns, s.col), Now: s.sql.Now(),
		Due: is.Due, Is: is, Text: s.text, Micros: s.micros, Clock: s.clock, ExtraSet: s.completeDelay,
	}
	a.Indexes = sqlstore.Indexes{NewSource: table, RareSource: table, ScheduleIndex: s.scheduleIndex()}
	a.States, a.Mapped = event.States{Sent: s.statusValue(s.states.Sent)}, adminTable{s.Store}
	// A reused row id matters only if it would repeat an event id.
	a.ReusesIDs = a.ReusesIDs && s.integerID() && !s.separateEventID()
}

// unknownCount is the last result of countUnknown.
type unknownCount struct {
	sync.Mutex
	event.Count
	validUntil time.Time
}

// countUnknown scans the table, so it reuses a result that was slow to get.
func (s *mapped) countUnknown(ctx context.Context) (_ event.Count, err error) {
	const slow, restFactor = 2 * time.Second, 100
	u := &s.unknown
	u.Lock()
	defer u.Unlock()
	if began := time.Now(); !began.Before(u.validUntil) {
		if u.Count, err = s.SQL().CountUnknown(ctx); time.Since(began) > slow {
			u.validUntil = began.Add(restFactor * time.Since(began))
		}
	}
	return u.Count, err
}

func set[T comparable](items []T) map[T]bool {
	members := make(map[T]bool, len(items))
	for _, item := range items {
		members[item] = true
	}
	return members
}
