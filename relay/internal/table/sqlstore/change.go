package sqlstore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/postrider/postrider/relay"
)

// batchRows bounds the rows that one transaction changes.
const batchRows = 1_000

var errNoStatus = errors.New("the table has no status column: restart the relay to retry events; deleting a row loses its event for good")

// Retry implements relay.Admin.
func (a *Admin) Retry(ctx context.Context, f relay.Filter, dryRun bool) (done, skipped int64, err error) {
	c := &a.Columns
	states := []relay.State{relay.StateFailed, relay.StateDead, relay.StateAbandoned}
	if len(f.EventIDs) > 0 {
		states = append(states, relay.StateDiscarded)
	}
	var retry changeFunc
	if a.Mapped != nil {
		retry = a.Mapped.Retry
	} else {
		retry = a.execute(a.update(a.States.Failed, fmt.Sprintf("%s = 0, %s = %s", a.Quote(c.RetryCount), a.Quote(c.NextRetryAt), a.Clock(c.NextRetryAt))))
	}
	if SelectsScheduled(f) && c.NextRetryAt != "" {
		states, retry = append(states, relay.StateScheduled), a.orMakeDue(retry)
	}
	return a.change(ctx, f, states, retry, dryRun)
}

// Discard implements relay.Admin.
func (a *Admin) Discard(ctx context.Context, f relay.Filter, reason string, dryRun bool) (done, skipped int64, err error) {
	states := []relay.State{relay.StateDead}
	if len(f.EventIDs) > 0 || len(f.States) > 0 { // a broad filter must not drop events that would still be delivered
		states = append(states, relay.StateAbandoned)
	}
	discard, err := a.discard(ctx, reason)
	if err != nil {
		return 0, 0, err
	}
	var late bool
	if SelectsScheduled(f) && a.Columns.NextRetryAt != "" {
		states, discard = append(states, relay.StateScheduled), a.watchDue(discard, &late)
	}
	if done, skipped, err = a.change(ctx, f, states, discard, dryRun); err == nil && late {
		err = errDueMeanwhile()
	}
	return done, skipped, err
}

func (a *Admin) discard(ctx context.Context, reason string) (changeFunc, error) {
	if a.Mapped != nil {
		return func(ctx context.Context, ids []string, condition string) (int64, error) {
			return a.Mapped.Discard(ctx, ids, condition, reason)
		}, nil
	}
	if a.Columns.LastError == "" {
		return a.execute("DELETE FROM " + a.Table), a.CheckCascade(ctx)
	}
	set := a.Quote(a.Columns.LastError) + " = " + a.PrependError(DiscardedPrefix+" "+reason)
	if a.Never != "" {
		set += ", " + a.Quote(a.Columns.NextRetryAt) + " = " + a.Never
	}
	return a.execute(a.update(a.States.Dead, set)), nil
}

// MakeDue returns the statement, for an operator to run later, that ends the delay of those rows that are then still waiting.
func (a *Admin) MakeDue(ids []string) string {
	return fmt.Sprintf("%s WHERE %s AND %s", a.makeDue(), a.RowIn(ids), a.is(relay.StateNew, relay.StateFailed))
}

func (a *Admin) makeDue() string {
	set := a.Quote(a.Columns.NextRetryAt) + " = " + a.Clock(a.Columns.NextRetryAt)
	if a.ExtraSet != nil {
		set = a.ExtraSet(set)
	}
	return fmt.Sprintf("UPDATE %s AS t SET %s", a.Name, set)
}

func (a *Admin) update(status, set string) string {
	if c := a.Columns.UpdatedAt; c != "" {
		set += ", " + a.Quote(c) + " = " + a.Clock(c)
	}
	set = a.Quote(a.Columns.Status) + " = " + status + ", " + set
	if a.ExtraSet != nil {
		set = a.ExtraSet(set)
	}
	return "UPDATE " + a.Table + " SET " + set
}

// changeFunc changes the rows among ids that meet a condition, and returns their number.
type changeFunc func(ctx context.Context, ids []string, condition string) (int64, error)

// execute completes an UPDATE or DELETE.
func (a *Admin) execute(statement string) changeFunc {
	return func(ctx context.Context, ids []string, condition string) (int64, error) {
		return a.Exec(ctx, statement+" WHERE "+a.RowIn(ids)+" AND "+condition)
	}
}

// change applies a change to those rows of the filter that are in one of the states.
func (a *Admin) change(ctx context.Context, f relay.Filter, states []relay.State, apply changeFunc, dryRun bool) (done, skipped int64, err error) {
	if a.Columns.Status == "" && a.Mapped == nil {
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

// Batches pages by row id through those rows of the filter that are in one of the states. apply returns how
// many rows of a batch it handled; Batches returns the sum, and stops at f.Limit if that is set.
func (a *Admin) Batches(ctx context.Context, f relay.Filter, states []relay.State, apply func(ids []string) (int64, error)) (done int64, err error) {
	if a.Mapped != nil {
		return a.mappedBatches(ctx, f, states, apply)
	}
	for limit := f.Limit; limit <= 0 || done < int64(limit); {
		f.Limit = batchRows
		if limit > 0 {
			f.Limit = min(batchRows, limit-int(done))
		}
		from, args, err := a.page(ctx, f, states...)
		if err != nil {
			return done, err
		}
		ids, err := a.ids(ctx, from, args...)
		if err != nil || len(ids) == 0 {
			return done, err
		}
		n, err := apply(ids)
		if err != nil {
			return done, err
		}
		if done += n; len(ids) < f.Limit {
			break
		}
		f.After = relay.RowID(ids[len(ids)-1])
	}
	return done, nil
}

func (a *Admin) mappedBatches(ctx context.Context, f relay.Filter, states []relay.State, apply func(ids []string) (int64, error)) (done int64, err error) {
	if len(f.States) == 0 {
		f.States = states
	}
	var ids []string
	flush := func() error {
		n, err := apply(ids)
		done, ids = done+n, nil
		return err
	}
	err = a.walk(ctx, f, a.is(states...), func(row *relay.EventRow) error {
		if ids = append(ids, string(row.Row)); len(ids) < batchRows {
			return nil
		}
		return flush()
	})
	if err == nil && len(ids) > 0 {
		err = flush()
	}
	return done, err
}

// skipped counts the filter's rows in other states. Unless the filter names ids or states it counts pending
// rows only, because no index would keep it from reading every sent row.
func (a *Admin) skipped(ctx context.Context, f relay.Filter, eligible []relay.State) (total int64, err error) {
	ineligible := "NOT (" + opaque(a.is(eligible...)) + ")"
	if a.Mapped != nil {
		if f.Limit = maxCounted; len(f.EventIDs)+len(f.States) == 0 {
			f.States = []relay.State{relay.StateNew, relay.StateSending}
		}
		err = a.walk(ctx, f, ineligible, func(*relay.EventRow) error { total++; return nil })
		return total, err
	}
	where, args, err := a.where(f)
	if err != nil {
		return 0, err
	}
	where += " AND " + ineligible
	if len(f.EventIDs) > 0 {
		ids, err := a.ids(ctx, fmt.Sprintf("%s WHERE %s LIMIT %d", a.Table, where, maxCounted), args...)
		return int64(len(ids)), err
	}
	states := []relay.State{relay.StateNew, relay.StateSending}
	if len(f.States) > 0 {
		states = slices.Compact(slices.Sorted(slices.Values(f.States)))
	}
	for _, s := range states {
		if slices.Contains(eligible, s) || s == relay.StateScheduled {
			continue
		}
		n, _, err := a.count(ctx, s, maxCounted, where, args...)
		if err != nil {
			return 0, err
		}
		total += n.Value
	}
	return total, nil
}
