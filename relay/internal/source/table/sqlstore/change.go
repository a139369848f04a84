package sqlstore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/postrider/postrider/relay/internal/event"
)

// batchRows bounds the rows that one transaction changes.
const batchRows = 1_000

var errNoStatus = errors.New("the table has no status column: restart the relay to retry events; deleting a row loses its event for good")

// Retry implements event.Admin.
func (a *Admin) Retry(ctx context.Context, f event.Filter, dryRun bool) (done, skipped int64, err error) {
	states, retry := retriable(f), changeFunc(func(ctx context.Context, ids []string, condition string) (int64, error) {
		return a.layout().Retry(ctx, ids, condition, "")
	})
	if notDue := NotDueStates(f); len(notDue) > 0 && a.Columns.NextRetryAt != "" {
		states, retry = append(states, notDue...), a.orMakeDue(retry)
	}
	return a.change(ctx, f, states, retry, dryRun)
}

func retriable(f event.Filter) []event.State {
	states := []event.State{event.StateFailed, event.StateDead, event.StateAbandoned}
	if len(f.EventIDs) > 0 {
		states = append(states, event.StateDiscarded)
	}
	return states
}

// Discard implements event.Admin.
func (a *Admin) Discard(ctx context.Context, f event.Filter, reason string, dryRun bool) (done, skipped int64, err error) {
	states := []event.State{event.StateDead}
	if len(f.EventIDs) > 0 || len(f.States) > 0 { // a broad filter must not drop events that would still be delivered
		states = append(states, event.StateAbandoned)
	}
	if !a.KeepsDiscarded() {
		if err := a.CheckCascade(ctx); err != nil {
			return 0, 0, err
		}
	}
	discard := func(ctx context.Context, ids []string, condition string) (int64, error) {
		return a.discard(ctx, ids, condition, reason)
	}
	var late bool
	if notDue := NotDueStates(f); len(notDue) > 0 && a.Columns.NextRetryAt != "" {
		states, discard = append(states, notDue...), a.watchDue(discard, &late)
	}
	if done, skipped, err = a.change(ctx, f, states, discard, dryRun); err == nil && late {
		err = errDueMeanwhile()
	}
	return done, skipped, err
}

// MakeDue returns the statement, for an operator to run later, that ends the delay of those rows that are then still waiting.
func (a *Admin) MakeDue(ids []string) string {
	return fmt.Sprintf("%s WHERE %s AND %s", a.makeDue(), a.RowIn(ids), a.is(event.StateNew, event.StateFailed))
}

func (a *Admin) makeDue() string { return a.set(a.Columns.NextRetryAt, a.Clock(a.Columns.NextRetryAt)) }

// set begins an UPDATE of one column of the outbox table.
func (a *Admin) set(column, value string) string {
	set := a.Quote(column) + " = " + value
	if a.ExtraSet != nil {
		set = a.ExtraSet(set)
	}
	return fmt.Sprintf("UPDATE %s AS t SET %s", a.Name, set)
}

// changeFunc changes the rows among ids that meet a condition, and returns their number.
type changeFunc func(ctx context.Context, ids []string, condition string) (int64, error)

// execute completes an UPDATE or DELETE. privilege is what to grant if it is denied.
func (a *Admin) execute(ctx context.Context, privilege, statement string, ids []string, condition string, args ...any) (int64, error) {
	n, err := a.Exec(ctx, statement+" WHERE "+a.RowIn(ids)+" AND "+condition, args...)
	return n, a.Needs(ctx, err, privilege)
}

// change applies a change to those rows of the filter that are in one of the states.
func (a *Admin) change(ctx context.Context, f event.Filter, states []event.State, apply changeFunc, dryRun bool) (done, skipped int64, err error) {
	if !a.KeepsFailed() {
		return 0, 0, errNoStatus
	}
	if skipped, err = a.skipped(ctx, f, states); err != nil {
		return 0, 0, during("count skipped events", err)
	}
	// Rows are selected without locks, so the statement checks their state again.
	eligible := a.is(states...)
	if len(f.States) > 0 {
		eligible += " AND " + a.is(f.States...)
	}
	done, err = a.Batches(ctx, f, states, func(ids []string) (int64, error) {
		if dryRun {
			return int64(len(ids)), nil
		}
		return apply(ctx, ids, opaque(eligible))
	})
	return done, skipped, during("update events", err)
}

// skipped counts the filter's rows in other states. Unless the filter names ids or states it counts pending
// rows only, because no index would keep it from reading every sent row.
func (a *Admin) skipped(ctx context.Context, f event.Filter, eligible []event.State) (total int64, err error) {
	groups := [][]event.State{f.States}
	if len(f.EventIDs) == 0 { // each state has its own best source
		states := []event.State{event.StateNew, event.StateSending}
		if len(f.States) > 0 {
			states = slices.Compact(slices.Sorted(slices.Values(f.States)))
		}
		states = slices.DeleteFunc(states, func(s event.State) bool { return slices.Contains(eligible, s) || s == event.StateScheduled })
		groups = slices.Collect(slices.Chunk(states, 1))
	}
	f.Limit = maxCounted
	for _, f.States = range groups {
		l, err := a.listing(ctx, f, "NOT ("+opaque(a.is(eligible...))+")")
		if err != nil {
			return 0, err
		}
		if l.pageRows = max(l.pageRows, maxCounted); len(f.EventIDs) == 0 && f.States[0] == event.StateNew {
			l.from = a.newSource(ctx, maxCounted)
		}
		n, err := a.batches(ctx, l, func(ids []string) (int64, error) { return int64(len(ids)), nil })
		if total += n; err != nil {
			return 0, err
		}
	}
	return total, nil
}
