package ops

import (
	"bytes"
	"context"
	"encoding/gob"
	"maps"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/store"
)

const planSample = 10

// Plan is a retry, discard or replay whose events are selected but not changed yet.
type Plan struct {
	Repair                  // Done is the number of events selected
	Sample []event.EventRow // the oldest few
	Topics map[string]int64 // all events by their present topic, if RepairOptions.Router is set

	verb, toTopic string
	filter        event.Filter
	ids           []string // row ids for a replay, otherwise event ids
	selection     AuditSelection
	scheduled     bool // some of its oldest events are
}

// PlanRepair selects the events for verb, which is "retry", "discard" or "replay", and passes order warnings to o.Warn.
// It rejects an empty filter.
func PlanRepair(ctx context.Context, store store.Outbox, verb string, filter event.Filter, o RepairOptions) (*Plan, error) {
	if !Selective(filter) {
		return nil, diagnosis.Usage.New(verb, "no events selected").Say("select events by id, status or another filter")
	}
	r := newRepair(store, verb, o)
	if verb == "replay" {
		return r.planReplay(ctx, filter)
	}
	p, err := r.count(ctx, filter)
	if err == nil && p.Done > 0 {
		err = r.list(ctx, p)
	}
	return p, err
}

// describe fills in a plan of total events from the oldest of them.
func (r *repair) describe(ctx context.Context, p *Plan, first []event.EventRow, total int) {
	r.selection = auditSelection(p.filter, first)
	if r.ToTopic != "" {
		r.selection.Filters["to_topic"] = r.ToTopic
		if topics := slices.Sorted(maps.Keys(r.countTopics(nil, first))); len(topics) > 1 {
			r.warn("these events are for different topics (%s), and all go to %s", quoteFirst(topics, 10), r.ToTopic)
		}
		if waiting, _ := r.sql().Misrouted(ctx, first); len(waiting) > 0 { // the change itself reports an error
			r.warn("later events (%d) of these keys name the same wrong topic, and go to %s too", len(waiting), r.ToTopic)
		}
		r.warn("if other events of these keys do not go to topic %s, Kafka keeps no order between topics", r.ToTopic)
	}
	p.Done, p.selection, p.Sample = int64(total), r.selection, slices.Clone(first[:min(len(first), planSample)])
	p.scheduled = slices.ContainsFunc(first, isScheduled)
	if r.verb != "discard" {
		p.OutOfOrder = r.checkOrder(ctx, first, total)
	}
	if r.verb == "retry" {
		r.checkCorrections(ctx, first)
	}
}

// countTopics adds rows to the counts of the topics that they are routed to, valid or not.
func (r *repair) countTopics(counts map[string]int64, rows []event.EventRow) map[string]int64 {
	if r.Router == nil {
		return nil
	}
	if counts == nil {
		counts = map[string]int64{}
	}
	for i := range rows {
		to, _ := r.Router.Route(&rows[i].Event)
		counts[to.Topic]++
	}
	return counts
}

// Run changes the selected events that are still eligible, and no others. It ignores o.DryRun and o.Confirm.
func (p *Plan) Run(ctx context.Context, store store.Outbox, o ReplayOptions) (Repair, error) {
	o.ToTopic = p.toTopic
	r, res := newRepair(store, p.verb, o.RepairOptions), p.Repair
	r.selection, res.Done = p.selection, 0
	if p.verb == "discard" { // Only the entry says who discarded an event.
		r.selection.EventIDs = fittingAudit(p.ids)
	}
	if o.NoHeader {
		r.selection.Filters = map[string]string{"no_header": "true"}
		maps.Copy(r.selection.Filters, p.selection.Filters)
	}
	err := r.audited(ctx, &res, func() error {
		if p.verb == "replay" {
			return o.requeue(ctx, store, p.ids, &res)
		}
		return r.changeListed(ctx, p, &res)
	})
	if err == nil && !res.More {
		res.After = ""
	}
	return res, err
}

// FirstEventIDs returns the ids of its oldest 1,000 events.
func (p *Plan) FirstEventIDs() []string { return p.selection.EventIDs }

// ContinueAfter returns where a replay that has queued done events can continue without missing any, or "".
func (p *Plan) ContinueAfter(done int64) string {
	if p.verb != "replay" || done == 0 {
		return ""
	}
	return p.ids[done-1]
}

// storedPlan is what Run needs. Unlike JSON, gob keeps ids that are not text.
type storedPlan struct {
	Repair        Repair
	Verb, ToTopic string
	Filter        event.Filter
	IDs           []string
	Selection     AuditSelection
	Scheduled     bool
}

// GobEncode lets another relay run the plan.
func (p *Plan) GobEncode() ([]byte, error) {
	stored := storedPlan{p.Repair, p.verb, p.toTopic, p.filter, p.ids, p.selection, p.scheduled}
	stored.Repair.Refused = nil
	var b bytes.Buffer
	err := gob.NewEncoder(&b).Encode(stored)
	return b.Bytes(), err
}

// GobDecode implements gob.GobDecoder.
func (p *Plan) GobDecode(b []byte) error {
	var s storedPlan
	err := gob.NewDecoder(bytes.NewReader(b)).Decode(&s)
	*p = Plan{Repair: s.Repair, verb: s.Verb, toTopic: s.ToTopic, filter: s.Filter, ids: s.IDs, selection: s.Selection, scheduled: s.Scheduled}
	return err
}
