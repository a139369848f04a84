package table

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/schedule"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// withoutCanceled leaves out the events that a service has canceled or may be canceling, and the later events of their keys.
// Following calls of Fetch read those again.
//
// Scans take no locks, so they still see a row that an open transaction has deleted. The writer cancels an event only if it
// holds the row's lock before the due time, and a scan returns the row only after that time. So a row that is unlocked and
// unchanged after the scan can no longer be canceled, and no lock needs to outlast this check.
//
// It also leaves NotBefore only on scheduled events, and returns it apart for those with a short delay.
func (s *Store) withoutCanceled(ctx context.Context, evs []*event.Event) (_ []*event.Event, short map[event.RowID]time.Time) {
	var delayed []*event.Event
	for _, e := range evs {
		if !e.NotBefore.IsZero() && e.Claim == "" { // A claim has locked the row already.
			delayed = append(delayed, e)
		}
	}
	if len(delayed) == 0 {
		return evs, nil
	}
	var due map[event.RowID]schedule.Kind
	var err error
	if s.SingleWriter() { // Without row locks, an empty write waits for the one transaction that could be deleting a row.
		_, err = s.db.Write(ctx)
	}
	if err == nil {
		due, err = s.layout.stillDue(ctx, delayed, s.shareLock)
	}
	// An error holds the rows back too, since the scan has moved past the whole batch. The relay logs it if it lasts.
	held, short := map[event.RowID]bool{}, map[event.RowID]time.Time{}
	for _, e := range delayed {
		kind, found := due[e.Row]
		if held[e.Row] = !found; kind == schedule.Short {
			short[e.Row] = e.NotBefore
		}
		if kind != schedule.Scheduled {
			e.NotBefore = time.Time{}
		}
	}
	return s.held.Skip(evs, held, cmp.Or(err, event.ErrLocked)), short
}

// chooseShareLock does without the lock if the user may not take it, since earlier releases did not need the privilege.
func (s *Store) chooseShareLock(ctx context.Context) {
	lock := s.sql.ShareLock()
	if lock == "" || s.options.ReadOnly || s.options.Claim == event.ClaimRows || s.m.Columns.NextRetryAt == "" {
		return
	}
	if _, _, err := s.scalar(ctx, "EXPLAIN SELECT 1 FROM "+s.Table+" WHERE FALSE"+lock); !s.db.Denied(err) {
		s.shareLock = lock
		return
	}
	s.diagnoses.Add(&diagnosis.Diagnosis{ID: diagnosis.TablePrivileges,
		Reason: fmt.Sprintf("table %s: user %s may not lock its rows, so a scheduled event is published if its cancellation commits after the due time; "+
			"if services cancel events, run", s.Table, s.User),
		Lead: ": ", Fix: diagnosis.SQL(fmt.Sprintf("GRANT UPDATE ON %s TO %s", s.Table, s.User))})
}

// stillDue compares event ids and times, because a service may have written another event in place of the one it canceled.
func (p *plain) stillDue(ctx context.Context, evs []*event.Event, lock string) (map[event.RowID]schedule.Kind, error) {
	a, due := p.store.SQL(), make(map[event.RowID]schedule.Kind, len(evs))
	kind := fmt.Sprintf("CASE WHEN %s THEN %d WHEN %s THEN %d ELSE %d END", a.Is.Short, schedule.Short, a.Is.Scheduled, schedule.Scheduled, schedule.Ordinary)
	for part := range slices.Chunk(evs, idsPerStatement) {
		ids, read := make([]string, len(part)), make(map[event.RowID]*event.Event, len(part))
		for i, e := range part {
			ids[i], read[e.Row] = string(e.Row), e
		}
		where, args := a.LookUp(ids)
		rows, err := p.query(ctx, a, fmt.Sprintf("SELECT %s, %s, %s FROM %s WHERE %s AND %s%s",
			a.Row, a.EventID, kind, cmp.Or(a.IDSource, a.Table), where, unindexed(a.Is.Delayed+" AND "+a.Is.Due), lock), args...)
		if err != nil {
			return nil, err
		}
		for _, r := range rows {
			now := event.Event{Row: event.RowID(r[0].String), ID: r[1].String}
			if a.Decode != nil {
				a.Decode(&now)
			}
			if e := read[now.Row]; e != nil && e.ID == now.ID {
				due[now.Row] = schedule.Kind(r.Int(2))
			}
		}
	}
	return due, nil
}

// stillDue reads the rows again after the lock, which cannot be taken through the join with the companion. It calls no
// event scheduled, because a pass has already put them in order.
func (s *mapped) stillDue(ctx context.Context, evs []*event.Event, lock string) (map[event.RowID]schedule.Kind, error) {
	ids := make([]event.RowID, len(evs))
	for i, e := range evs {
		ids[i] = e.Row
	}
	// The condition reads a column outside the id's index, so that MySQL locks the row and not only the index entry.
	ids, err := s.filter(ctx, ids, s.col(s.m.Columns.NextRetryAt)+" IS NOT NULL", lock)
	var rows map[event.RowID]*row
	if err == nil {
		rows, err = s.lookup(ctx, ids, mapping.EventID)
	}
	due := make(map[event.RowID]schedule.Kind, len(rows))
	for _, e := range evs {
		if r := rows[e.Row]; r != nil && r.sendable() && r.ID == e.ID && r.delayed.Equal(e.NotBefore) {
			due[e.Row] = schedule.Ordinary
		}
	}
	return due, err
}
