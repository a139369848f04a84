package postgres

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgscan"
)

// claimer is a reader that claims around rejected and locked rows.
type claimer struct {
	*reader
	store *tableDriver
}

// Claim flags the picks that it sets aside.
func (c claimer) Claim(ctx context.Context, picks []pgscan.Row, limit int, bytes int64) (got []pgscan.Row, err error) {
	s := c.store
	names := make(map[event.RowID]string, len(picks))
	delays := map[event.RowID]time.Duration{} // A claim can overwrite the due time that the scan saw.
	for _, p := range picks {                 // the scanner may have paired an id with another row's event
		names[p.Event.Row] = s.layout.binary.eventID.decode(p.Event.ID)
		if p.Event.Delay > 0 {
			delays[p.Event.Row] = p.Event.Delay
		}
	}
	evs := make([]*event.Event, len(picks))
	for i, p := range picks {
		row := pgscan.RowID(p.ID)
		evs[i] = &event.Event{Row: row, ID: names[row], Key: p.Key}
	}
	full := false
	err = s.layout.Claims.Claim(evs, func(part []*event.Event) error {
		if full {
			return nil
		}
		recs, cut, err := c.claimPart(ctx, part, limit, bytes)
		for _, r := range recs {
			bytes -= r.Size
			r.Event.Delay = delays[r.Event.Row]
		}
		got, full = append(got, recs...), cut || bytes <= 0 && len(recs) > 0
		return err
	})
	if err != nil && len(got) == 0 { // committed claims must reach the relay
		return nil, err
	}
	for i := range picks {
		picks[i].SetAside = s.layout.Claims.Holds(evs[i])
	}
	return got, nil
}

// claimPart claims in one statement. cut means that rows at the end were left, perhaps for their size.
func (c claimer) claimPart(ctx context.Context, part []*event.Event, limit int, bytes int64) (got []pgscan.Row, cut bool, err error) {
	picks := make([]pgscan.Row, len(part))
	for i, e := range part {
		picks[i].ID = pgscan.ParseID(e.Row)
	}
	if got, err = c.claim(ctx, picks, limit, bytes); err != nil {
		if rejected := c.store.rejection(ctx, nil, err); rejected != nil {
			return nil, false, rejected
		}
		return nil, false, err
	}
	if len(got) == len(part) {
		return got, false, nil
	}
	slices.SortFunc(got, pgscan.CompareIDs)
	claimed, end := pgscan.IDs(got), len(part)
	for len(got) > 0 && !hasID(claimed, picks[end-1].ID) {
		end--
	}
	if missed := slices.DeleteFunc(pgscan.IDs(picks[:end]), func(id int64) bool { return hasID(claimed, id) }); len(missed) > 0 {
		got, err = c.keepOrder(ctx, part, got, missed)
	}
	return got, end < len(part), err
}

// keepOrder sets aside the missed rows that are still due, and releases the claims that would overtake them.
// With an error it keeps all claims, which would otherwise have to expire.
func (c claimer) keepOrder(ctx context.Context, part []*event.Event, got []pgscan.Row, missed []int64) ([]pgscan.Row, error) {
	s, l := c.store, c.layout
	due, err := s.queryIDs(ctx, l.visibleQuery()+" AND "+byID(l.is.Open+" AND "+l.itsTime()+" OR "+l.is.Abandoned), missed)
	if err != nil {
		return got, fmt.Errorf("check unclaimed rows: %w", err)
	}
	skipped, free := map[event.RowID]bool{}, map[event.RowID]bool{}
	for _, id := range due {
		skipped[pgscan.RowID(id)] = true
	}
	for _, e := range s.layout.Claims.Skip(part, skipped, event.ErrSkipped) {
		free[e.Row] = true
	}
	var kept []pgscan.Row
	var release []event.Outcome
	for _, r := range got {
		if e := r.Event; free[e.Row] {
			kept = append(kept, r)
		} else {
			release = append(release, event.Outcome{Row: e.Row, EventID: e.ID, Claim: e.Claim, From: e.State, State: event.StateNew})
		}
	}
	if len(release) > 0 {
		if _, _, _, err := s.settle(ctx, release); err != nil {
			return got, fmt.Errorf("release claims: %w", err)
		}
	}
	return kept, nil
}
