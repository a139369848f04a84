package table

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// Settle implements event.Store. No transaction waits for the relay to compute something, so a frozen relay holds no
// locks on PostgreSQL.
func (s *mapped) Settle(ctx context.Context, outs []event.Outcome) (lost []event.RowID, err error) {
	done := len(outs) == 0
	if !done && !s.separateEventID() && !slices.ContainsFunc(outs, func(o event.Outcome) bool { return o.From != event.StateNew || o.State != event.StateSent }) {
		done, err = s.settleNew(ctx, outs)
	}
	if !done && err == nil {
		lost, err = s.settleAny(ctx, outs)
	}
	if errors.Is(err, event.ErrLocked) {
		err = s.nameLocked(ctx, RowsOf(outs))
	}
	if err != nil {
		return lost, fmt.Errorf("mark events: %w", err)
	}
	return lost, nil
}

// separateEventID reports whether a row id could come back with another event id.
func (s *Store) separateEventID() bool {
	return slices.ContainsFunc(s.m.InputsOf(mapping.EventID), func(i int) bool { return !slices.Contains(s.m.ID, s.m.Inputs[i]) })
}

// settleNew marks events that were sent at the first attempt, without reading them first. It reports whether all of
// them are marked now.
func (s *mapped) settleNew(ctx context.Context, outs []event.Outcome) (done bool, err error) {
	untracked := "(NOT " + s.anyRetries() + " OR " + s.storedState() + " IS NULL)"
	n, err := s.db.Write(ctx, s.markSent(outs, func([]event.RowID) string { return s.markedAs() + " AND " + untracked })...)
	if err != nil || n != int64(len(outs)) {
		return false, err
	}
	if trusted, err := s.db.TrustsCounts(ctx); trusted || err != nil {
		return trusted, err
	}
	left, err := s.filter(ctx, RowsOf(outs), s.unsent(), "")
	return len(left) == 0, err
}

// storedState is the state in a row's companion row, or NULL.
func (s *Store) storedState() string {
	return "(SELECT c.state FROM " + s.companion + " c WHERE " + s.sameEvent() + ")"
}

// settlement is the outcomes of one Settle, checked against the current rows.
type settlement struct {
	sent    []event.Outcome
	retries []retry
	tracked []event.RowID          // sent rows that have a companion row
	tags    map[event.RowID]string // of the sent rows
	lost    []event.RowID
}

func (s *mapped) settleAny(ctx context.Context, outs []event.Outcome) ([]event.RowID, error) {
	rows, err := s.lookup(ctx, RowsOf(outs), mapping.EventID)
	if err != nil {
		return nil, err
	}
	t := s.compare(outs, rows)
	if len(t.sent)+len(t.retries) == 0 {
		return t.lost, nil
	}
	// Tags keep the mark from hitting another event that has taken a row id since the lookup.
	markable := func(rows []event.RowID) string {
		condition := s.unsent() + " AND coalesce(" + s.storedState() + ", '') <> 'DISCARDED' AND (" + s.rules().ShowsDiscard() + ") IS NOT TRUE"
		if s.tagColumn == "" {
			return condition
		}
		return condition + " AND " + s.tag() + " IN (" + db.Join(rows, ",", func(id event.RowID) string { return s.sql.Literal(t.tags[id]) }) + ")"
	}
	statements := s.markSent(t.sent, markable)
	for part := range slices.Chunk(t.tracked, idsPerStatement) {
		statements = append(statements, s.clearRetries(part)...)
	}
	if _, err := s.db.Write(ctx, append(statements, s.recordFailures(t.retries)...)...); err != nil {
		return nil, err
	}
	s.mu.Lock()
	s.failed = append(s.failed, retriesIn(t.retries, event.StateFailed)...)
	s.mu.Unlock()
	return t.lost, s.verify(ctx, t, markable)
}

func (s *Store) compare(outs []event.Outcome, rows map[event.RowID]*row) (t settlement) {
	t.tags = make(map[event.RowID]string, len(outs))
	for _, o := range outs {
		r, sent := rows[o.Row], o.State == event.StateSent
		switch {
		case sent && (r == nil && s.deletes() || r != nil && r.State == event.StateSent): // as by an earlier call
		case r == nil, r.ID != o.EventID, o.Tag != "" && o.Tag != r.Tag, !r.unsettled(), r.State != o.From && (!sent || s.options.Claim != event.ClaimLanes):
			t.lost = append(t.lost, o.Row)
		case sent:
			o.Row = r.Row // a progress record may spell it differently
			t.sent, t.tags[o.Row] = append(t.sent, o), r.tag
			if r.tracked {
				t.tracked = append(t.tracked, o.Row)
			}
		case o.State == event.StateNew:
		case r.State == event.StateFailed && r.dueIn > 0: // it was due when read, so this attempt is already counted
			t.lost = append(t.lost, o.Row)
		default:
			if o.Attempt {
				r.RetryCount++
			}
			t.retries = append(t.retries, retry{row: r, state: o.State, attempts: r.RetryCount, after: o.RetryAfter, lastError: o.LastError, replay: r.replay})
		}
	}
	return t
}

// recordFailures returns the statements that store failed and dead events, in the companion and then in the table.
func (s *mapped) recordFailures(retries []retry) (statements []string) {
	const perStatement = 200 // each has an error text
	for part := range slices.Chunk(retries, perStatement) {
		statements = append(statements, s.saveRetries(part))
		for _, state := range []event.State{event.StateFailed, event.StateDead} {
			if rows, sets := retriesIn(part, state), s.retryValues(state); len(rows) > 0 && len(sets) > 0 {
				statements = append(statements, s.update(rows, sets, s.unsent()))
			}
		}
	}
	return statements
}

func retriesIn(retries []retry, state event.State) (rows []event.RowID) {
	for _, r := range retries {
		if r.state == state {
			rows = append(rows, r.row.Row)
		}
	}
	return rows
}

// verify rejects the marks that a trigger or policy has skipped or undone. It runs after the commit, and so sees the
// work of deferred triggers.
func (s *Store) verify(ctx context.Context, t settlement, markable func([]event.RowID) string) (err error) {
	var defeated []event.RowID
	for part := range slices.Chunk(RowsOf(t.sent), s.rowsPerStatement()) {
		unmarked, err := s.filter(ctx, part, markable(part), "")
		if err != nil {
			return err
		}
		defeated = append(defeated, unmarked...)
	}
	if len(s.ownValues(s.states.Dead)) > 0 {
		var alive []event.RowID
		alive, err = s.filter(ctx, retriesIn(t.retries, event.StateDead), s.markedAs(s.states.Sending, s.states.Failed)+" AND "+s.storedState()+" = 'DEAD'", "")
		defeated = append(defeated, alive...)
	}
	if err != nil || len(defeated) == 0 {
		return err
	}
	return rejection(event.ErrNoEffect, defeated, true)
}

// nameLocked finds the rows behind a lock timeout.
func (s *Store) nameLocked(ctx context.Context, ids []event.RowID) error {
	free, err := s.filter(ctx, ids, "TRUE", " FOR UPDATE SKIP LOCKED")
	if s.db.Denied(err) { // FOR UPDATE needs the UPDATE privilege
		return rejection(event.ErrLocked, nil, false)
	} else if err != nil {
		return err
	}
	isFree := set(free)
	locked, err := s.filter(ctx, slices.DeleteFunc(ids, func(id event.RowID) bool { return isFree[id] }), "TRUE", "")
	if err != nil {
		return err
	}
	return rejection(event.ErrLocked, locked, false)
}

func rejection(cause error, rows []event.RowID, restWritten bool) error {
	rejected := &event.RejectedError{Err: cause, RestWritten: restWritten}
	for _, row := range rows {
		rejected.Rows = append(rejected.Rows, string(row))
	}
	return rejected
}
