package relaytest

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
)

// Counts implements event.Admin.
func (s *FakeStore) Counts(ctx context.Context, bound int) (event.Counts, error) {
	if _, err := s.enter(ctx, "Counts"); err != nil {
		return event.Counts{}, err
	}
	defer s.db.mu.Unlock()
	by := map[event.State]int{}
	keys := map[string]bool{}
	var c event.Counts
	for _, r := range s.db.rows {
		if s.scheduled(r) {
			by[event.StateScheduled]++
			continue
		}
		by[r.shown()]++
		if key := r.key(); key != nil && s.blocks(r) {
			keys[*key] = true
		}
		if r.state == event.StateNew && r.due.After(r.created) {
			c.OldestPendingAge = max(c.OldestPendingAge, s.db.now().Sub(r.due))
		} else if r.state != event.StateDead {
			c.OldestPendingAge = max(c.OldestPendingAge, s.db.now().Sub(r.created))
		}
	}
	count := func(n int) event.Count { return event.Count{Value: int64(min(n, bound)), Exact: n <= bound} }
	c.New, c.Sending = count(by[event.StateNew]), count(by[event.StateSending])
	c.Failed, c.Dead = count(by[event.StateFailed]), count(by[event.StateDead])
	c.Scheduled, c.BlockedKeys = count(by[event.StateScheduled]), count(len(keys))
	return c, nil
}

// List implements event.Admin.
func (s *FakeStore) List(ctx context.Context, f event.Filter) ([]event.EventRow, error) {
	if _, err := s.enter(ctx, "List"); err != nil {
		return nil, err
	}
	defer s.db.mu.Unlock()
	if _, err := strconv.ParseInt(string(f.After), 10, 64); f.After != "" && err != nil {
		return nil, fmt.Errorf("row %q is not one of this table", string(f.After))
	}
	if f.Limit == 0 {
		f.Limit = 50
	}
	out := []event.EventRow{}
	for _, r := range s.matching(f) {
		row := s.eventRow(r)
		row.Payload = nil
		out = append(out, row)
	}
	return out, nil
}

// Get implements event.Admin.
func (s *FakeStore) Get(ctx context.Context, eventID string) (event.EventRow, bool, error) {
	if _, err := s.enter(ctx, "Get"); err != nil {
		return event.EventRow{}, false, err
	}
	defer s.db.mu.Unlock()
	r := s.db.event(eventID)
	if r == nil {
		return event.EventRow{}, false, nil
	}
	return s.eventRow(r), true, nil
}

// Retry implements event.Admin.
func (s *FakeStore) Retry(ctx context.Context, f event.Filter, dryRun bool) (done, skipped int64, err error) {
	return s.act(ctx, "Retry", f, dryRun, func(r *fakeRow) bool {
		return s.selectsScheduled(r, f) || s.claimExpired(r) || r.state == event.StateFailed || r.state == event.StateDead && (!r.discarded() || len(f.EventIDs) > 0)
	}, func(r *fakeRow) {
		if r.state != event.StateNew {
			s.db.put(r, event.StateFailed)
		}
		r.attempts, r.due = 0, s.db.now()
	})
}

// Discard implements event.Admin.
func (s *FakeStore) Discard(ctx context.Context, f event.Filter, reason string, dryRun bool) (done, skipped int64, err error) {
	return s.act(ctx, "Discard", f, dryRun, func(r *fakeRow) bool {
		return s.selectsScheduled(r, f) || r.state == event.StateDead && !r.discarded() || s.claimExpired(r) && len(f.EventIDs)+len(f.States) > 0
	}, func(r *fakeRow) {
		if r.state != event.StateDead {
			s.db.put(r, event.StateDead)
		}
		r.lastError = clean("discarded: " + reason + " | " + r.lastError)
	})
}

// KeepsDiscarded implements event.Admin: there is a last_error.
func (s *FakeStore) KeepsDiscarded() bool { return true }

func (s *FakeStore) act(ctx context.Context, op string, f event.Filter, dryRun bool, applies func(*fakeRow) bool, do func(*fakeRow)) (done, skipped int64, err error) {
	if _, err := s.enter(ctx, op); err != nil {
		return 0, 0, err
	}
	defer s.db.mu.Unlock()
	for _, r := range s.matching(f) {
		if !applies(r) {
			if r.state != event.StateSent || len(f.EventIDs) > 0 || len(f.States) > 0 {
				skipped++
			}
			continue
		}
		done++
		if !dryRun {
			do(r)
		}
	}
	return done, skipped, nil
}

func (s *FakeStore) eventRow(r *fakeRow) event.EventRow {
	return event.EventRow{Event: s.read(r), Status: string(r.state), NextRetryAt: r.due.UTC(), LastError: r.lastError,
		SentAt: r.sent, Receipt: r.receipt, Discarded: r.state == event.StateDead && r.discarded()}
}

// matching returns rows of the filter in row order.
func (s *FakeStore) matching(f event.Filter) []*fakeRow {
	var all []*fakeRow
	for _, rows := range s.db.byEvent {
		all = append(all, rows...)
	}
	slices.SortFunc(all, func(a, b *fakeRow) int { return int(a.id - b.id) })
	after, _ := strconv.ParseInt(string(f.After), 10, 64)
	all = slices.DeleteFunc(all, func(r *fakeRow) bool { return r.id <= after || !s.matches(r, f) })
	if f.Limit > 0 && len(all) > f.Limit {
		all = all[:f.Limit]
	}
	return all
}

func (s *FakeStore) matches(r *fakeRow, f event.Filter) bool {
	is := func(want, got string) bool { return want == "" || want == got }
	key := ""
	if k := r.key(); k != nil {
		key = *k
	}
	return (len(f.States) == 0 || slices.Contains(f.States, r.shown()) || slices.Contains(f.States, event.StateAbandoned) && s.claimExpired(r) ||
		slices.Contains(f.States, event.StateScheduled) && s.scheduled(r)) &&
		(len(f.EventIDs) == 0 || slices.Contains(f.EventIDs, r.EventID)) &&
		is(f.Type, r.Type) && is(f.AggregateType, r.AggregateType) && is(f.Key, key) && is(f.Topic, r.Topic) &&
		!r.created.Before(f.Period.Since.At(s.db.now())) &&
		strings.Contains(r.lastError, f.Error)
}

func (s *FakeStore) claimExpired(r *fakeRow) bool { return (&pick{s: s}).abandoned(r) }

func (s *FakeStore) scheduled(r *fakeRow) bool {
	return r.state == event.StateNew && r.due.After(s.db.now())
}

func (s *FakeStore) selectsScheduled(r *fakeRow, f event.Filter) bool {
	return s.scheduled(r) && (len(f.EventIDs) > 0 || slices.Contains(f.States, event.StateScheduled))
}

// CountUnknown implements event.Admin. The fake's rows always have a known state.
func (*FakeStore) CountUnknown(context.Context) (event.Count, error) {
	return event.Count{Exact: true}, nil
}

// ReadRows implements event.Store.
func (s *FakeStore) ReadRows(ctx context.Context, ids []string, visit func(*event.EventRow) error) error {
	if _, err := s.enter(ctx, "List"); err != nil {
		return err
	}
	defer s.db.mu.Unlock()
	for _, id := range ids {
		if r := s.db.row(event.RowID(id)); r != nil {
			if err := visit(new(s.eventRow(r))); err != nil {
				return err
			}
		}
	}
	return nil
}
