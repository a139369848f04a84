package table

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

// plain is the layout of the tables that a driver has a Plan for. Their lookups are the same on every database.
type plain struct {
	store   *Store
	layout  *Layout
	marker  Marker
	unknown sqlstore.UnknownScan
}

// planPlain hands a checked table to its driver.
func (s *Store) planPlain(ctx context.Context, keepsPadding bool) error {
	retryTime := s.column(s.m.Columns.NextRetryAt)
	l := &Layout{Options: s.options, Lanes: s.lanes, Lookahead: &s.lookahead, Table: state.Table{Rule: s.rule, Columns: s.m.Columns, Values: s.states, SkipDead: s.skipsDead(),
		ClaimsRows: s.options.Claim == event.ClaimRows, NullableRetryTime: retryTime.Nullable, DefaultRetryTime: retryTime.Default != "", Backdated: s.backdated}}
	l.KeepsPadding = keepsPadding
	plan, err := s.db.Plan(ctx, l)
	if err != nil {
		return err
	}
	p := &plain{store: s, layout: l, marker: plan.Marker}
	plan.Marker = p
	s.plan, s.layout, s.claims = plan, p, &l.Claims
	s.diagnoses.Add(l.Diagnoses...)
	return nil
}

// Settle remembers the failures that a table without a status column cannot show.
func (p *plain) Settle(ctx context.Context, outs []event.Outcome) ([]event.RowID, error) {
	lost, err := p.marker.Settle(ctx, outs)
	if err != nil || p.layout.Columns.Status != "" {
		return lost, err
	}
	storesRetryTime := slices.Contains(p.store.written(), p.layout.Columns.NextRetryAt)
	for i := range outs {
		if o := &outs[i]; o.State == event.StateSent || !slices.Contains(lost, o.Row) { // A lost row may hold another event.
			p.layout.Retries.Record(o, storesRetryTime)
		}
	}
	return lost, nil
}

// Lost returns the rows of the outcomes that a mark has missed, except for those that are already sent as the outcome says:
// the same call was made before, and its response did not arrive. With row claims, that would be another relay's mark.
// find returns those of the rows that exist and meet a condition.
func (l *Layout) Lost(is *state.Conditions, missed []event.Outcome, find func(rows []event.RowID, condition string) ([]event.RowID, error)) ([]event.RowID, error) {
	var lost, sent []event.RowID
	for _, o := range missed {
		if o.State == event.StateSent && l.Options.Claim != event.ClaimRows {
			sent = append(sent, o.Row)
		} else {
			lost = append(lost, o.Row)
		}
	}
	if len(sent) == 0 {
		return lost, nil
	}
	if l.Options.Table.AfterSend == "delete" {
		remaining, err := find(sent, "TRUE")
		return append(lost, remaining...), err
	}
	marked, err := find(sent, is.Sent)
	return append(lost, slices.DeleteFunc(sent, func(row event.RowID) bool { return slices.Contains(marked, row) })...), err
}

func (p *plain) describe(a *sqlstore.Admin) {
	p.store.plan.Describe(a)
	a.States, a.Due, a.Failed = a.Is.Values, a.Is.Due, a.Is.Failed
	a.Remembered = p.layout.Retries.ByState()
}

func (p *plain) opaqueRows() bool { return false }

func (p *plain) countUnknown(ctx context.Context) (event.Count, error) {
	return p.unknown.Count(ctx, p.store.SQL())
}

func (p *plain) query(ctx context.Context, a *sqlstore.Admin, query string, args ...any) ([]db.Row, error) {
	if lookup := p.store.plan.Lookup; lookup != nil {
		return lookup(ctx, query, args...)
	}
	return a.Query(ctx, query, args...)
}

// blockers asks in one statement, so that it cannot miss a row that changes from one blocking state to another.
func (p *plain) blockers(ctx context.Context, limit int) ([]event.Doubt, error) {
	if p.layout.Columns.Status == "" {
		return nil, nil
	}
	search, err := p.store.plan.Blockers(ctx)
	if err != nil {
		return nil, err
	}
	a := p.store.SQL()
	branches := []state.Branch{{Condition: a.Is.Blocking}}
	if search.ByState {
		branches = a.Is.BlockingStates
	}
	created := "NULL"
	if a.Is.Scheduled != "FALSE" {
		created = a.Micros(a.Columns.CreatedAt)
	}
	var parts []string
	for _, b := range branches {
		parts = append(parts, fmt.Sprintf("SELECT * FROM (SELECT %s AS n, %s AS s, %s AS k, %s - %s AS w, %s AS c FROM %s WHERE %s AND (%[3]s IS NOT NULL OR %[9]s)%s ORDER BY %s LIMIT %d) part",
			a.Row, a.Is.Name, a.Key, a.Micros(a.Columns.NextRetryAt), a.Now, created, search.From, b.Condition, a.Is.Claimed, search.Filter, search.Order, limit))
	}
	rows, err := p.query(ctx, a, fmt.Sprintf("%s ORDER BY 1 LIMIT %d", strings.Join(parts, " UNION ALL "), limit))
	var doubts []event.Doubt
	for _, r := range rows {
		e := event.Event{Row: event.RowID(r[0].String), State: event.State(r[1].String), CreatedAt: r.Time(4)}
		if r[2].Valid {
			e.Key = &r[2].String
		}
		if a.Decode != nil {
			a.Decode(&e)
		}
		doubts = append(doubts, blocker(&e, time.Duration(min(max(r.Int(3), 0), maxDueIn.Microseconds()))*time.Microsecond))
	}
	return doubts, err
}

func (p *plain) find(ctx context.Context, rows []event.RowID, withEventIDs bool) (map[event.RowID]*event.Event, error) {
	a, ids := p.store.SQL(), make([]string, len(rows))
	for i, row := range rows {
		if ids[i] = string(row); !db.IsInteger(ids[i]) {
			return nil, fmt.Errorf("row %q is not one of this table", ids[i])
		}
	}
	identity := "NULL, NULL"
	if withEventIDs {
		identity = a.EventID + ", " + a.Tag
	}
	found := make(map[event.RowID]*event.Event, len(rows))
	for part := range slices.Chunk(ids, idsPerStatement) {
		where, args := a.LookUp(part)
		result, err := p.query(ctx, a, fmt.Sprintf("SELECT %s, %s, %s FROM %s WHERE %s", a.Row, a.Is.Name, identity, cmp.Or(a.IDSource, a.Table), where), args...)
		if err != nil {
			return nil, err
		}
		for _, r := range result {
			e := &event.Event{Row: event.RowID(r[0].String), State: event.State(r[1].String), ID: r[2].String, Tag: r[3].String}
			if a.Columns.Status == "" {
				e.State = p.layout.Retries.State(e.Row)
			}
			if found[e.Row] = e; a.Decode != nil {
				a.Decode(e)
			}
		}
	}
	if len(found) < len(rows) {
		return found, p.store.db.Ready(ctx, true) // Row security may be hiding the rest.
	}
	return found, nil
}
