package ops

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/retention"
	"github.com/postrider/postrider/relay/internal/sqlstore"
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

	More    bool    `json:"-"` // more events match than the limit allows
	Refused []error `json:"-"` // a *relay.SetupError for each event selected by id that cannot be changed
}

// Retry makes the matching FAILED, DEAD and abandoned events due now. An empty filter matches all of them.
func Retry(ctx context.Context, store relay.Admin, filter relay.Filter, o RepairOptions) (Repair, error) {
	r := repair{
		RepairOptions: o, store: store, verb: "retry", apply: store.Retry, expectsAudit: o.Audit.Reason+o.Audit.Actor != "",
		states: []relay.State{relay.StateFailed, relay.StateDead}, stateNames: "FAILED and DEAD", resends: true,
	}
	return r.run(ctx, filter)
}

// Discard unblocks the keys of the matching DEAD events, which are then never sent. An empty filter matches all of
// them. Abandoned events must be selected by id or state.
func Discard(ctx context.Context, store relay.Admin, filter relay.Filter, reason string, o RepairOptions) (Repair, error) {
	o.Audit.Reason = reason
	r := repair{
		RepairOptions: o, store: store, verb: "discard",
		states: []relay.State{relay.StateDead}, stateNames: "DEAD", deletes: !store.KeepsDiscarded(),
		apply: func(ctx context.Context, f relay.Filter, dryRun bool) (int64, int64, error) {
			return store.Discard(ctx, f, reason, dryRun)
		},
	}
	return r.run(ctx, filter)
}

type repair struct {
	RepairOptions
	store            relay.Admin
	verb, stateNames string
	states           []relay.State // apart from abandoned rows
	resends          bool          // also applies to discarded events selected by id, and to any abandoned row
	deletes          bool
	apply            func(ctx context.Context, f relay.Filter, dryRun bool) (done, skipped int64, err error)

	expectsAudit bool // warn if there is no audit table
	selection    AuditSelection
	auditID      string
}

func (r *repair) sql() *sqlstore.Admin { return r.store.(retention.Table).SQL() }

func (r *repair) warn(format string, args ...any) {
	if r.Warn != nil {
		r.Warn(fmt.Sprintf(format, args...))
	}
}

func (r *repair) run(ctx context.Context, filter relay.Filter) (res Repair, err error) {
	if filter.Limit < 1 {
		filter.Limit = DefaultLimit
	}
	res = Repair{DryRun: r.DryRun, Deletes: r.deletes}
	if res.Refused, err = r.refusals(ctx, filter); err != nil {
		return res, fmt.Errorf("look up events: %w", err)
	}
	probe := filter
	probe.Limit++ // to detect matches beyond the limit
	matched, skipped, err := r.apply(ctx, probe, true)
	if err != nil {
		return res, fmt.Errorf("%s events: %w", r.verb, err)
	}
	res.Skipped, res.More = skipped, matched > int64(filter.Limit)
	if matched > 0 {
		probe.States, probe.Limit = r.eligibleStates(filter), min(filter.Limit, repairBatch)
		if r.resends && len(filter.EventIDs) > 0 && (len(filter.States) == 0 || slices.Contains(filter.States, relay.StateDiscarded)) {
			probe.States = append(probe.States, relay.StateDiscarded)
		}
		first, err := r.store.List(ctx, probe)
		if err != nil {
			return res, err
		}
		r.selection = auditSelection(filter, first)
		if r.resends {
			res.OutOfOrder = r.checkOrder(ctx, first, min(int(matched), filter.Limit))
		}
	}
	switch {
	case r.DryRun || matched == 0:
		res.Done = min(matched, int64(filter.Limit))
	case r.deletes || r.Confirm != nil && len(filter.EventIDs) == 0:
		res.Done, err = r.changeListed(ctx, filter)
	default:
		if err = r.beginAudit(ctx); err == nil {
			res.Done, err = r.change(ctx, filter)
		}
	}
	r.endAudit(ctx, &res, err)
	return res, err
}

// changeListed lists the events first and changes them by id, so that only confirmed and logged events change.
func (r *repair) changeListed(ctx context.Context, filter relay.Filter) (done int64, err error) {
	filter.States = r.eligibleStates(filter)
	rows, err := r.store.List(ctx, filter)
	if err != nil {
		return 0, fmt.Errorf("list the events to %s: %w", r.verb, err)
	}
	if r.Confirm != nil {
		if err := r.Confirm(len(rows), r.deletes); err != nil {
			return 0, err
		}
	}
	if err := r.beginAudit(ctx); err != nil {
		return 0, err
	}
	for batch := range slices.Chunk(rows, repairBatch) {
		byID := relay.Filter{States: filter.States, Limit: len(batch)}
		for i := range batch {
			byID.EventIDs = append(byID.EventIDs, batch[i].ID)
			if r.deletes {
				r.logDeletion(&batch[i])
			}
		}
		n, err := r.change(ctx, byID)
		if done += n; err != nil {
			return done, err
		}
	}
	return done, nil
}

// eligibleStates narrows the filter's states to those that the repair applies to.
func (r *repair) eligibleStates(filter relay.Filter) []relay.State {
	states := slices.DeleteFunc(slices.Clone(r.states), func(s relay.State) bool {
		return len(filter.States) > 0 && !slices.Contains(filter.States, s)
	})
	if slices.Contains(filter.States, relay.StateSending) || slices.Contains(filter.States, relay.StateAbandoned) ||
		len(filter.States) == 0 && (r.resends || len(filter.EventIDs) > 0) {
		states = append(states, relay.StateAbandoned)
	}
	return states
}

func (r *repair) change(ctx context.Context, filter relay.Filter) (int64, error) {
	done, _, err := r.apply(ctx, filter, false)
	if err != nil {
		err = fmt.Errorf("%s events: %w", r.verb, err)
	}
	return done, err
}

func (r *repair) logDeletion(row *relay.EventRow) {
	key := "-"
	if row.Key != nil {
		key = *row.Key
	}
	cmp.Or(r.Logger, slog.Default()).Warn("deleting event", "event_id", row.ID, "event_type", row.Type, "key", key, "topic", cmp.Or(row.Topic, "-"))
}

// refusals explains each event selected by id that the repair will not change.
func (r *repair) refusals(ctx context.Context, filter relay.Filter) (refused []error, err error) {
	if len(filter.EventIDs) == 0 {
		return nil, nil
	}
	filter.Limit = max(DefaultLimit, len(filter.EventIDs))
	byID := relay.Filter{EventIDs: filter.EventIDs, Limit: filter.Limit}
	rows, err := r.store.List(ctx, byID)
	if err != nil {
		return nil, err
	}
	matching, err := r.store.List(ctx, filter)
	if err != nil {
		return nil, err
	}
	byID.States = []relay.State{relay.StateAbandoned}
	abandoned, err := r.store.List(ctx, byID)
	if err != nil {
		return nil, err
	}
	for _, id := range filter.EventIDs {
		hasID := func(row relay.EventRow) bool { return row.ID == id }
		switch i := slices.IndexFunc(rows, hasID); {
		case i < 0:
			refused = append(refused, eventNotFound(id))
		case !r.appliesTo(&rows[i]) && slices.Contains(r.states, relay.StateSent):
			refused = append(refused, eventSkipped(id, "it is "+StatusLabel(&rows[i]), "replay applies to SENT events; use retry for FAILED and DEAD ones"))
		case !r.appliesTo(&rows[i]) && !slices.ContainsFunc(abandoned, hasID):
			refused = append(refused, eventSkipped(id, "it is "+StatusLabel(&rows[i]),
				r.verb+" applies to "+r.stateNames+" events, and to SENDING events whose claim has expired"))
		case !slices.ContainsFunc(matching, hasID):
			refused = append(refused, eventSkipped(id, "it does not match the filters", "select it by id alone"))
		}
	}
	return refused, nil
}

func (r *repair) appliesTo(row *relay.EventRow) bool {
	return slices.Contains(r.states, row.State) && (r.resends || !row.Discarded)
}

func eventSkipped(id, why, fix string) error {
	return &relay.SetupError{Kind: relay.SetupConflict, Thing: "event " + id, Reason: "skipped because " + why, Fix: fix}
}
