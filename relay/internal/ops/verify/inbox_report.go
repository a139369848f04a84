package verify

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/ops/deadletters"
	"github.com/postrider/postrider/relay/internal/ops/extsort"
	"github.com/postrider/postrider/relay/internal/ops/inboxtable"
)

// InboxTotals counts each event of a group's topics once.
type InboxTotals struct {
	Applied   int64 `json:"applied"`
	Discarded int64 `json:"discarded"`
	Dead      int64 `json:"dead"`
	Waiting   int64 `json:"waiting"`
	Unread    int64 `json:"unread"`
	Missing   int64 `json:"missing"`
	// Unrecorded and Ignored count the events of Types.
	Unrecorded int64 `json:"unrecorded"`
	Ignored    int64 `json:"ignored"`
	// BeforeHorizon events are in the range only through a replay or a late mark, or because the range cannot be proven.
	BeforeHorizon int64 `json:"before_horizon"`
}

// TypeWithoutRows is an event type that the group has read, and of which it has applied nothing.
type TypeWithoutRows struct {
	Type    string `json:"type"`
	Events  int64  `json:"events"`
	First   string `json:"first_event_id"`
	Ignored bool   `json:"ignored"`
}

// InboxReport says what a group has done with the published events of its topics. The lists are oldest first.
type InboxReport struct {
	Group       string   `json:"group"`
	Since       string   `json:"since,omitempty"`
	SinceReason string   `json:"since_reason,omitempty"` // It is empty for a start that was asked for.
	Topics      []string `json:"topics"`
	OtherTopics []string `json:"other_topics"` // The outbox has events there, and the group no position.

	Checked   int64             `json:"checked"`
	Totals    InboxTotals       `json:"totals"`
	Discarded []Finding         `json:"discarded"`
	Dead      []Finding         `json:"dead"`
	Waiting   []Finding         `json:"waiting"`
	Unread    []Finding         `json:"unread"`
	Missing   []Finding         `json:"missing"`
	Types     []TypeWithoutRows `json:"types_without_rows"`
	Notes     []string          `json:"notes"`
}

func newInboxReport(group string) *InboxReport {
	return &InboxReport{Group: group, OtherTopics: []string{}, Discarded: []Finding{}, Dead: []Finding{}, Waiting: []Finding{}, Unread: []Finding{},
		Missing: []Finding{}, Types: []TypeWithoutRows{}, Notes: []string{}}
}

// failed reports whether an event is neither applied nor given up by an operator.
func (r *InboxReport) failed() bool {
	t := r.Totals
	return t.Dead+t.Waiting+t.Unread+t.Missing+t.Unrecorded > 0
}

// tally turns what was read into a report.
type tally struct {
	*InboxReport
	limit   int
	saved   map[string]map[int32]int64
	horizon time.Time
	topics  map[string]*topic
	ignored []string
	skips   inboxtable.Skips

	applied map[string]bool // by type
	types   map[string]int  // indexes into Types
}

// sort takes events and letters in deliveryOrder. Whether a type has any row is known only after the last of them, so the
// unapplied events wait in another sorter.
func (t *tally) sort(ctx context.Context, all *extsort.Sorter[delivery]) error {
	rest := extsort.Sorter[delivery]{Compare: func(a, b *delivery) int { return cmp.Compare(a.Seq, b.Seq) }, Limit: extsort.RunEntries}
	defer rest.Close()
	t.applied, t.types = map[string]bool{}, map[string]int{}
	var letters []delivery // those of one key, each kind once
	err := all.Drain(ctx, func(d *delivery) error {
		if len(letters) > 0 && letters[0].key() != d.key() {
			letters = letters[:0]
		}
		if d.Letter != "" {
			if !slices.Contains(letters, *d) {
				letters = append(letters, *d)
			}
			return nil
		}
		t.Checked++
		d.Letter = d.decidingLetter(letters)
		if d.State == inboxtable.Applied && d.Letter != deadletters.Open &&
			(t.skips.Has(inboxtable.Identity{ID: d.ID}) || d.BareID != "" && t.skips.Has(inboxtable.Identity{ID: d.BareID})) {
			d.Letter = deadletters.Discarded
		}
		if d.State == inboxtable.Applied && (d.Letter == "" || d.Letter == deadletters.Replayed) {
			t.Totals.Applied, t.applied[d.Type] = t.Totals.Applied+1, true
			return nil
		}
		return rest.Add(d)
	})
	if err == nil {
		err = rest.Drain(ctx, func(d *delivery) error { t.explain(d); return nil })
	}
	slices.SortFunc(t.Types, func(a, b TypeWithoutRows) int { return strings.Compare(a.Type, b.Type) })
	return err
}

// decidingLetter returns the state of the event's letters that matters most. An event gets another each time a replay fails.
func (d *delivery) decidingLetter(letters []delivery) deadletters.State {
	for _, state := range []deadletters.State{deadletters.Open, deadletters.Discarded, deadletters.Replayed} {
		if slices.ContainsFunc(letters, func(l delivery) bool { // Two sources of CloudEvents may use one id.
			return l.Letter == state && (l.ID == d.ID || l.BareID == "" || d.BareID == "")
		}) {
			return state
		}
	}
	return ""
}

// explain counts an event that is not known to be applied.
func (t *tally) explain(d *delivery) {
	totals, unread := &t.Totals, t.whyUnread(d)
	named, hasRows := slices.Contains(t.ignored, d.Type), t.applied[d.Type]
	switch {
	case d.Letter == deadletters.Open && d.State == inboxtable.Applied:
		t.list(&t.Dead, &totals.Dead, d, "has an open dead letter beside its inbox row, so it may be applied in part")
	case d.Letter == deadletters.Open:
		t.list(&t.Dead, &totals.Dead, d, "has an open dead letter")
	case d.State == inboxtable.Parked:
		t.list(&t.Waiting, &totals.Waiting, d, "is parked; the group's blocked keys say why")
	case d.Letter == deadletters.Discarded && (d.State == inboxtable.Applied || unread == ""):
		t.list(&t.Discarded, &totals.Discarded, d, "an operator has discarded or skipped it")
	case d.First > 0 && d.First < t.horizon.UnixMilli() && (unread == "" || d.Queued):
		totals.BeforeHorizon++
	case named && !hasRows:
		t.listType(&totals.Ignored, d, true)
	case unread != "":
		t.list(&t.Unread, &totals.Unread, d, unread)
	case d.Letter == deadletters.Replayed:
		t.list(&t.Waiting, &totals.Waiting, d, "its dead letter was replayed, and the replay is not applied")
	case !hasRows:
		t.listType(&totals.Unrecorded, d, false)
	default:
		t.list(&t.Missing, &totals.Missing, d, t.whyMissing(d, named))
	}
}

// whyUnread returns "" if the group's position is past the event's last record.
func (t *tally) whyUnread(d *delivery) string {
	const behind, gap = "the group has not read that far", "Kafka has deleted it before the group read it; see docs/operate/recipes.md#closing-a-gap"
	saved, topic := t.saved[d.At.Topic], t.topics[d.At.Topic]
	switch {
	case d.Queued:
		return "a relay has yet to send or confirm it"
	case topic == nil || !topic.exists():
		return "its topic does not exist"
	case d.At.Offset >= 0 && saved[d.At.Partition] > d.At.Offset:
		return ""
	case d.At.Offset >= topic.extents[d.At.Partition].From:
		return behind
	case d.At.Offset >= 0:
		return gap
	}
	for p, extent := range topic.extents { // It has neither a receipt nor a record, so it was before the log's start if it was anywhere.
		if (d.At.Partition < 0 || p == d.At.Partition) && saved[p] < extent.From {
			return gap
		}
	}
	return ""
}

func (t *tally) whyMissing(d *delivery, named bool) string {
	const why = "the group has passed it, and has no inbox row or dead letter"
	switch {
	case named:
		return why + "; --ignore-type does not apply, because the type has inbox rows"
	case !t.horizon.IsZero() && d.First < t.horizon.UnixMilli()+clockSkew:
		return why + "; it may be from before the horizon, if clocks differ or it has no time"
	}
	return why
}

func (t *tally) list(list *[]Finding, total *int64, d *delivery, detail string) {
	if *total++; len(*list) >= t.limit {
		return
	}
	f := Finding{EventID: cmp.Or(d.EventID, d.key()), Topic: d.At.Topic, Detail: detail}
	if d.At.Offset >= 0 {
		f.Records = []Position{d.At}
	}
	*list = append(*list, f)
}

func (t *tally) listType(total *int64, d *delivery, ignored bool) {
	*total++
	if _, listed := t.types[d.Type]; !listed && len(t.Types) < t.limit {
		t.types[d.Type] = len(t.Types)
		t.Types = append(t.Types, TypeWithoutRows{Type: d.Type, First: cmp.Or(d.EventID, d.key()), Ignored: ignored})
	}
	if i, listed := t.types[d.Type]; listed {
		t.Types[i].Events++
	}
}
