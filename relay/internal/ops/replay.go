package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/task"
)

// replayBacklog is the number of blocking rows at which a replay pauses: a fifth of what a relay tolerates.
// It counts the whole table, so it also bounds repeated and concurrent replays.
const replayBacklog = 10_000

// ReplayOptions control Replay.
type ReplayOptions struct {
	RepairOptions
	Rate     float64       // events per second; 0 is unlimited
	Wait     time.Duration // how long to wait for room in the backlog; 0 means one minute
	NoHeader bool          // leave the headers column unchanged
}

// Replay queues the matching SENT events for the relays to publish again, oldest first. A filter without a limit
// selects all matches. If events remain, because of an error or the limit, Repair.After says where to continue.
func Replay(ctx context.Context, store store.Outbox, filter event.Filter, o ReplayOptions) (Repair, error) {
	p, err := newRepair(store, "replay", o.RepairOptions).planReplay(ctx, filter)
	if err != nil || o.DryRun || p.Done == 0 {
		return p.Repair, err
	}
	if o.Confirm != nil && len(filter.EventIDs) == 0 {
		if err := o.Confirm(len(p.ids), false); err != nil {
			return Repair{}, err
		}
	}
	return p.Run(ctx, store, o)
}

// planReplay never returns a nil plan.
func (r *repair) planReplay(ctx context.Context, filter event.Filter) (*Plan, error) {
	p := &Plan{Repair: Repair{DryRun: r.DryRun}, verb: r.verb, filter: filter}
	if slices.ContainsFunc(filter.States, func(s event.State) bool { return s != event.StateSent }) {
		return p, diagnosis.Usage.New("replay", "only SENT events can be replayed").Say("use retry for FAILED and DEAD events")
	}
	if err := r.store.Can(ctx, store.History); err != nil {
		return p, err
	}
	if _, err := r.store.Table(ctx); err != nil {
		return p, err
	}
	now, err := r.store.Queue().SQL().CurrentTime(ctx)
	if err == nil {
		p.Period, err = filter.Period.At(now)
	}
	if err != nil {
		return p, err
	}
	filter.States, filter.Period = r.states, p.Period // p.filter stays as requested, for the audit entry
	ids, first, err := r.selectSent(ctx, filter, p)
	if err != nil || len(ids) == 0 {
		return p, err
	}
	p.ids = ids
	r.describe(ctx, p, first, len(ids))
	return p, nil
}

// ErrNoAge is in the chain of a replay's refusal under RepairOptions.NeedsAge.
var ErrNoAge = errors.New("a consumer whose inbox was pruned would apply these events again")

// checkAge refuses rows whose replay would lack the header with their age.
func (r *repair) checkAge(ctx context.Context, rows []event.EventRow) error {
	if !r.NeedsAge || len(rows) == 0 {
		return nil
	}
	cause := "the table has no headers column, or record.headers.deny drops " + event.ReplayHeader
	if err := r.store.Can(ctx, store.ReplayHeader); err == nil {
		i := slices.IndexFunc(rows, func(row event.EventRow) bool { return row.CreatedAt.IsZero() })
		if i < 0 {
			return nil
		}
		cause = fmt.Sprintf("event %q has no created_at", rows[i].ID)
	} else if diagnosis.As(err) == nil {
		return err
	}
	return diagnosis.Usage.New("replay",
		ErrNoAge.Error()+", because their records cannot carry their age: "+cause).Wrap(ErrNoAge).
		Say("if no inbox was pruned of these events, or applying them twice does no harm, pass --no-header")
}

// selectSent returns the row ids to replay, in order, and the first rows. Selecting them all in advance keeps a
// slow replay from chasing new events.
func (r *repair) selectSent(ctx context.Context, filter event.Filter, p *Plan) (ids []string, first []event.EventRow, err error) {
	res := &p.Repair
	limit, page := cmp.Or(filter.Limit, math.MaxInt), filter
	page.Limit = repairBatch
	chunks := slices.Collect(slices.Chunk(slices.Compact(slices.Sorted(slices.Values(filter.EventIDs))), repairBatch))
	byID := len(chunks) > 0
	if !byID {
		chunks = [][]string{nil}
	}
	for _, chunk := range chunks {
		page.EventIDs, page.After = chunk, ""
		refused, err := r.refusals(ctx, page)
		if err != nil {
			return nil, nil, fmt.Errorf("look up events: %w", err)
		}
		for _, refusal := range refused {
			if diagnosis.As(refusal).Kind == diagnosis.Conflict {
				res.Skipped++
			}
		}
		res.Refused = append(res.Refused, refused...)
		for page.After = filter.After; byID || len(ids) <= limit; {
			rows, err := r.store.List(ctx, page)
			if err != nil {
				return nil, nil, err
			}
			within := rows[:max(0, min(len(rows), limit-len(ids)))]
			if err := r.checkAge(ctx, within); err != nil {
				return nil, nil, err
			}
			ids, p.Topics = append(ids, store.RowIDs(rows)...), r.countTopics(p.Topics, within)
			if byID || first == nil {
				first = append(first, rows...)
			}
			if len(rows) < page.Limit {
				break
			}
			page.After = rows[len(rows)-1].Row
		}
	}
	if len(chunks) > 1 {
		if ids, err = r.store.Sorted(ctx, ids); err != nil {
			return nil, nil, fmt.Errorf("sort events: %w", err)
		}
		rank := make(map[event.RowID]int, len(ids))
		for i, id := range ids {
			rank[event.RowID(id)] = i
		}
		slices.SortFunc(first, func(a, b event.EventRow) int { return rank[a.Row] - rank[b.Row] })
	}
	first = first[:min(len(first), repairBatch, limit)]
	res.More = len(ids) > limit
	return ids[:min(len(ids), limit)], first, nil
}

func (o *ReplayOptions) requeue(ctx context.Context, outbox store.Outbox, ids []string, res *Repair) error {
	size, interval := repairBatch, time.Duration(0)
	if o.Rate > 0 {
		size = int(max(1, min(repairBatch, o.Rate/10)))
		interval = time.Duration(float64(size) / o.Rate * float64(time.Second))
	}
	report := func(waiting bool) {
		if o.Progress != nil {
			o.Progress(res.Done, len(ids), waiting)
		}
	}
	batchCtx, cancel := o.batchContext(ctx)
	defer cancel()
	var next time.Time
	for batch := range slices.Chunk(ids, size) {
		if !task.Sleep(ctx, time.Until(next)) {
			return context.Cause(ctx)
		}
		next = time.Now().Add(interval)
		if err := o.awaitRoom(ctx, outbox.Queue().SQL(), len(batch), report); err != nil {
			return err
		}
		n, err := outbox.Requeue(batchCtx, batch, !o.NoHeader)
		if err != nil {
			return fmt.Errorf("replay events: %w", err)
		}
		res.Done += n
		res.Skipped += int64(len(batch)) - n
		res.After = batch[len(batch)-1]
		report(false)
	}
	return nil
}

func (o *ReplayOptions) awaitRoom(ctx context.Context, table *sqlstore.Admin, rows int, report func(waiting bool)) error {
	wait := cmp.Or(o.Wait, time.Minute)
	for deadline := time.Now().Add(wait); ; {
		n, err := table.CountBlocking(ctx, replayBacklog)
		switch {
		case err != nil:
			return fmt.Errorf("count waiting events: %w", err)
		case n+rows <= replayBacklog:
			return nil
		case time.Now().After(deadline):
			return diagnosis.Conflict.New("replay",
				fmt.Sprintf("stopped after waiting %s: at least %d events are still queued, failed or dead", wait, n)).
				Say("check that a relay is running and can reach Kafka: ").Run("postrider status").Say("\nretry or discard dead events")
		}
		report(true)
		if !task.Sleep(ctx, 100*time.Millisecond) {
			return context.Cause(ctx)
		}
	}
}
