package ops

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
)

// DefaultLimit is the most events that a repair changes unless its filter sets a limit.
const DefaultLimit = 10_000

// repairBatch is the most events in one statement.
const repairBatch = 1000

// RepairOptions control Retry, Discard and Replay.
type RepairOptions struct {
	DryRun bool
	// Confirm, if set, is called before rows are deleted and before events that were not selected by id are changed.
	// An error cancels the repair. Events that start to match in the meantime are not changed.
	Confirm func(events int, deletes bool) error
	Logger  *slog.Logger // records each deleted event; nil means slog.Default()
	Warn    func(string) // optional; order warnings come before Confirm
	Audit   Audit
	ToTopic string // Retry sends the events there instead
	// Router, if set, lets a plan name the topics that its events are for.
	Router *record.Router
	// NeedsAge refuses a replay whose records cannot tell a pruned inbox how old their events are.
	NeedsAge bool
	// Progress, if set, is called after each batch of a Plan or a replay, and while a replay waits for a relay.
	Progress func(done int64, total int, waiting bool)
	// Grace limits how long a batch may continue after a cancellation; 0 leaves it to the statement timeout.
	Grace time.Duration
}

// batchContext lets a batch finish after ctx is canceled, so that the count and the place to continue are exact.
func (o *RepairOptions) batchContext(ctx context.Context) (context.Context, func()) {
	batch, cancel := context.WithCancel(context.WithoutCancel(ctx))
	if o.Grace == 0 {
		return batch, cancel
	}
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(o.Grace, cancel) })
	return batch, func() {
		stop()
		cancel()
	}
}

// Repair is the result of Retry, Discard or Replay. After an error, Done counts the events changed before it.
type Repair struct {
	Done    int64 `json:"done"`
	Skipped int64 `json:"skipped"` // matching events whose state does not allow the change
	DryRun  bool  `json:"dry_run"`
	Deletes bool  `json:"deletes"` // the table cannot keep discarded rows

	OutOfOrder int    `json:"out_of_order,omitempty"` // checked events whose key has a newer sent event
	AuditID    string `json:"audit_id,omitempty"`
	After      string `json:"after,omitempty"` // the row after which an unfinished replay continues

	Period  event.Period `json:"-"` // a replay's, as times, so that it can continue
	More    bool         `json:"-"` // more events match than the limit allows
	Refused []error      `json:"-"` // a *diagnosis.Diagnosis for each event selected by id that cannot be changed
}

// Retry makes the matching FAILED, DEAD and abandoned events due now. An empty filter matches all of them.
// Scheduled events must be selected by id or state.
func Retry(ctx context.Context, store store.Outbox, filter event.Filter, o RepairOptions) (Repair, error) {
	return newRepair(store, "retry", o).run(ctx, filter)
}

// Discard unblocks the keys of the matching DEAD events, which are then never sent. An empty filter matches all of
// them. Abandoned and scheduled events must be selected by id or state.
func Discard(ctx context.Context, store store.Outbox, filter event.Filter, reason string, o RepairOptions) (Repair, error) {
	o.Audit.Reason = reason
	return newRepair(store, "discard", o).run(ctx, filter)
}

type repair struct {
	RepairOptions
	store            store.Outbox
	verb, stateNames string
	states           []event.State // apart from abandoned rows
	resends          bool          // also applies to discarded events selected by id, and to any abandoned row
	deletes          bool
	apply            func(ctx context.Context, f event.Filter, dryRun bool) (done, skipped int64, err error)

	expectsAudit bool // warn if there is no audit table
	selection    AuditSelection
}

func newRepair(store store.Outbox, verb string, o RepairOptions) *repair {
	r := &repair{RepairOptions: o, store: store, verb: verb}
	switch verb {
	case "retry":
		r.states, r.stateNames, r.resends = []event.State{event.StateFailed, event.StateDead}, "FAILED and DEAD", true
		r.apply, r.expectsAudit = store.Retry, o.Audit.Reason+o.ToTopic != ""
		if o.ToTopic != "" {
			r.apply = func(ctx context.Context, f event.Filter, dryRun bool) (int64, int64, error) {
				return r.sql().RetryTo(ctx, f, o.ToTopic, dryRun)
			}
		}
	case "discard":
		r.states, r.stateNames, r.deletes = []event.State{event.StateDead}, "DEAD", !store.KeepsDiscarded()
		r.apply = func(ctx context.Context, f event.Filter, dryRun bool) (int64, int64, error) {
			return store.Discard(ctx, f, o.Audit.Reason, dryRun)
		}
	case "replay":
		r.states, r.stateNames, r.expectsAudit = []event.State{event.StateSent}, "SENT", true
	}
	return r
}

func (r *repair) sql() *sqlstore.Admin { return r.store.Queue().SQL() }

func (r *repair) warn(format string, args ...any) {
	if r.Warn != nil {
		r.Warn(fmt.Sprintf(format, args...))
	}
}

func (r *repair) run(ctx context.Context, filter event.Filter) (Repair, error) {
	p, err := r.count(ctx, filter)
	res := p.Repair
	if err != nil || r.DryRun || res.Done == 0 {
		return res, err
	}
	res.Done = 0
	asks := r.Confirm != nil && (r.deletes || len(filter.EventIDs) == 0)
	if !asks && !r.deletes && (r.verb != "discard" || p.Done <= repairBatch) {
		err = r.audited(ctx, &res, func() (err error) {
			res.Done, err = r.change(ctx, p.filter)
			r.awaitTurn(ctx, p, res.Done)
			return cmp.Or(err, r.missed(p, res.Done))
		})
		return res, err
	}
	// Listing the events first ensures that only confirmed and logged ones change.
	if err := r.list(ctx, p); err != nil {
		return res, err
	}
	if asks {
		if err := r.Confirm(len(p.ids), r.deletes); err != nil {
			return res, err
		}
	}
	r.Grace = cmp.Or(r.Grace, time.Second) // Ctrl-C must not wait for a locked row
	return p.Run(ctx, r.store, ReplayOptions{RepairOptions: r.RepairOptions})
}

// count starts the plan of a retry or discard. The plan is never nil.
func (r *repair) count(ctx context.Context, filter event.Filter) (p *Plan, err error) {
	if filter.Limit < 1 {
		filter.Limit = DefaultLimit
	}
	p = &Plan{Repair: Repair{DryRun: r.DryRun, Deletes: r.deletes}, verb: r.verb, filter: filter, toTopic: r.ToTopic}
	if err := cmp.Or(r.store.Can(ctx, store.RetryOrDiscard), r.checkTopic(ctx)); err != nil {
		return p, err
	}
	if p.Refused, err = r.refusals(ctx, filter); err != nil {
		return p, fmt.Errorf("look up events: %w", err)
	}
	probe := filter
	probe.Limit++ // to detect matches beyond the limit
	matched, skipped, err := r.apply(ctx, probe, true)
	if err != nil {
		return p, fmt.Errorf("%s events: %w", r.verb, err)
	}
	p.Skipped, p.More = skipped, matched > int64(filter.Limit)
	if matched == 0 {
		if slices.Contains(filter.States, event.StateScheduled) {
			err = r.store.Can(ctx, store.Schedule)
		}
		return p, err
	}
	probe.States, probe.Limit = r.eligibleStates(filter), min(filter.Limit, repairBatch)
	first, err := r.store.List(ctx, probe)
	if err == nil {
		r.describe(ctx, p, first, min(int(matched), filter.Limit))
	}
	return p, err
}

func (r *repair) checkTopic(ctx context.Context) error {
	if r.ToTopic == "" {
		return nil
	}
	if _, failure := new(record.Router).Route(&event.Event{Topic: r.ToTopic}); failure != nil {
		return diagnosis.Usage.New("retry", failure.Text).Say("correct the topic's name")
	}
	return r.store.Can(ctx, store.Redirect)
}

// list completes a counted plan with the ids of its events.
func (r *repair) list(ctx context.Context, p *Plan) error {
	p.filter.States = r.eligibleStates(p.filter)
	rows, err := r.store.List(ctx, p.filter)
	if err != nil {
		return fmt.Errorf("list the events to %s: %w", r.verb, err)
	}
	for i := range rows {
		p.ids = append(p.ids, rows[i].ID)
	}
	p.Topics = r.countTopics(nil, rows)
	p.Done = int64(len(rows))
	return nil
}

// changeListed changes those events of the plan that still match its filter.
func (r *repair) changeListed(ctx context.Context, p *Plan, res *Repair) error {
	batchCtx, cancel := r.batchContext(ctx)
	defer cancel()
	byID := p.filter
	byID.Period, byID.After = event.Period{}, "" // the window has moved since the events were listed
	for batch := range slices.Chunk(p.ids, repairBatch) {
		if err := context.Cause(ctx); err != nil {
			return err
		}
		byID.EventIDs, byID.Limit = batch, len(batch)
		if r.deletes {
			rows, err := r.store.List(ctx, byID)
			if err != nil {
				return err
			}
			for i := range rows {
				r.logDeletion(&rows[i])
			}
		}
		n, err := r.change(batchCtx, byID)
		if res.Done += n; err != nil {
			return err
		}
		if r.Progress != nil {
			r.Progress(res.Done, len(p.ids), false)
		}
	}
	r.awaitTurn(ctx, p, res.Done)
	return r.missed(p, res.Done)
}

// missed fails a discard of scheduled events that changed fewer than it counted: the others may be published.
func (r *repair) missed(p *Plan, done int64) error {
	if r.verb != "discard" || done >= p.Done || !p.scheduled {
		return nil
	}
	return diagnosis.Conflict.New("discard",
		fmt.Sprintf("%d of the selected events came due or changed meanwhile, and may be published", p.Done-done)).Say("see their state with: ").Run("postrider events list")
}

// eligibleStates narrows the filter's states to those that the repair applies to.
func (r *repair) eligibleStates(filter event.Filter) []event.State {
	states := slices.DeleteFunc(slices.Clone(r.states), func(s event.State) bool {
		return len(filter.States) > 0 && !slices.Contains(filter.States, s)
	})
	if slices.Contains(filter.States, event.StateSending) || slices.Contains(filter.States, event.StateAbandoned) ||
		len(filter.States) == 0 && (r.resends || len(filter.EventIDs) > 0) {
		states = append(states, event.StateAbandoned)
	}
	if r.verb != "replay" && r.ToTopic == "" {
		states = append(states, sqlstore.NotDueStates(filter)...)
	}
	if r.resends && len(filter.EventIDs) > 0 && (len(filter.States) == 0 || slices.Contains(filter.States, event.StateDiscarded)) {
		states = append(states, event.StateDiscarded)
	}
	return states
}

func (r *repair) change(ctx context.Context, filter event.Filter) (int64, error) {
	done, _, err := r.apply(ctx, filter, false)
	if err != nil {
		err = fmt.Errorf("%s events: %w", r.verb, err)
	}
	return done, err
}

func (r *repair) logDeletion(row *event.EventRow) {
	key := "-"
	if row.Key != nil {
		key = *row.Key
	}
	cmp.Or(r.Logger, slog.Default()).Warn("deleting event", "event_id", row.ID, "event_type", row.Type, "key", key, "topic", cmp.Or(row.Topic, "-"),
		"aggregate_id", row.AggregateID, "retry_count", row.RetryCount)
}

// refusals explains each event selected by id that the repair will not change.
func (r *repair) refusals(ctx context.Context, filter event.Filter) (refused []error, err error) {
	if len(filter.EventIDs) == 0 {
		return nil, nil
	}
	filter.Limit = max(DefaultLimit, len(filter.EventIDs))
	byID := event.Filter{EventIDs: filter.EventIDs, Limit: filter.Limit}
	rows, err := r.store.List(ctx, byID)
	if err != nil {
		return nil, err
	}
	matching, err := r.store.List(ctx, filter)
	if err != nil {
		return nil, err
	}
	if byID.States = []event.State{event.StateAbandoned}; r.ToTopic == "" {
		byID.States = append(byID.States, event.StateScheduled, sqlstore.StateAhead)
	}
	eligible, err := r.store.List(ctx, byID)
	if err != nil {
		return nil, err
	}
	for _, id := range filter.EventIDs {
		hasID := func(row event.EventRow) bool { return row.ID == id }
		switch i := slices.IndexFunc(rows, hasID); {
		case i < 0:
			refused = append(refused, eventNotFound(id))
		case rows[i].Status == store.Unconfirmed:
			refused = append(refused, eventSkipped(id, "it is not known whether the log position has passed it",
				diagnosis.Say("check that a relay is running, and that this user can read the position: ").Run("postrider source show")))
		case !r.appliesTo(&rows[i]) && slices.Contains(r.states, event.StateSent):
			refused = append(refused, eventSkipped(id, "it is "+StatusLabel(&rows[i]), diagnosis.Say("replay applies to SENT events; use retry for FAILED and DEAD ones")))
		case !r.appliesTo(&rows[i]) && !slices.ContainsFunc(eligible, hasID):
			refused = append(refused, eventSkipped(id, "it is "+StatusLabel(&rows[i]),
				diagnosis.Say(r.verb+" applies to "+r.stateNames+" events, and to SENDING events whose claim has expired or scheduled events that are not due yet")))
		case !slices.ContainsFunc(matching, hasID):
			refused = append(refused, eventSkipped(id, "it does not match the filters", diagnosis.Say("select it by id alone")))
		}
	}
	return refused, nil
}

func (r *repair) appliesTo(row *event.EventRow) bool {
	return slices.Contains(r.states, row.State) && (r.resends || !row.Discarded)
}

func eventSkipped(id, why string, fix diagnosis.Text) error {
	return diagnosis.Conflict.New("event "+id, "skipped because "+why).Then(fix)
}
