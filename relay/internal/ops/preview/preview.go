// Package preview predicts the records that a relay would publish, without Kafka and without writing.
package preview

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/format"
	"github.com/postrider/postrider/relay/internal/kafka/recordsize"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/store"
)

// defaultTopicLimit is Kafka's default max.message.bytes.
const defaultTopicLimit = 1048588

// Options bounds a dry run.
type Options struct {
	Limit int // events listed, and rejected events listed
	Scan  int // rows read
}

type previewer struct {
	Options
	report   Report
	cfg      *store.Target
	router   record.Router
	encoder  record.Encoder
	maxBytes int
	now      time.Time // by the database clock
	skipAll  bool

	scanned int
	topics  map[string]*Topic
	blocked map[[sha256.Size]byte]blocker // hashed, because keys can be large
	rules   []*ruleUse
	types   map[string]bool
}

// blocker is what an event imposes on the later events of its key.
type blocker struct {
	outcome Outcome
	reason  string
}

// Run previews the pending events of the configured outbox.
func Run(ctx context.Context, cfg *store.Target, o Options) (_ *Report, err error) {
	props, _, _ := cfg.Cluster.Settings() // loading the configuration has reported its problems
	p := &previewer{
		Options: o, cfg: cfg, router: cfg.Router(), maxBytes: cmp.Or(props.MaxRequestSize, recordsize.Max),
		report: Report{Topics: []*Topic{}, Events: []Event{}, Rejected: []Event{}, Notes: []diagnosis.Text{}},
		topics: map[string]*Topic{}, blocked: map[[sha256.Size]byte]blocker{}, types: map[string]bool{},
	}
	for _, rule := range cfg.Protect.Rules {
		p.rules = append(p.rules, newRuleUse(rule))
	}
	if p.encoder, _, err = format.New(ctx, &cfg.Config, cfg.Cluster, func(problem string, remedy diagnosis.Text) { p.note(diagnosis.Say(problem + "; ").Then(remedy)) }); err != nil {
		return nil, err
	}
	if err := p.read(ctx); err != nil {
		return nil, err
	}
	p.report.Complete = p.scanned <= p.Scan
	for _, name := range slices.Sorted(maps.Keys(p.topics)) {
		t := p.topics[name]
		p.report.Topics = append(p.report.Topics, t)
		if t.MaxBytes > defaultTopicLimit {
			p.note(diagnosis.Say(fmt.Sprintf("topic %s would get a record of %d bytes before compression; Kafka's default max.message.bytes is %d",
				name, t.MaxBytes, defaultTopicLimit)))
		}
	}
	if len(p.topics) > 0 {
		p.noteUnusedRules()
	}
	if err := p.noteSchemas(); err != nil {
		return nil, err
	}
	return &p.report, nil
}

func (p *previewer) note(notes ...diagnosis.Text) { p.report.Notes = append(p.report.Notes, notes...) }

// add takes the next row in sending order. A row beyond Scan only shows that there are more.
func (p *previewer) add(row *event.EventRow) {
	if p.scanned++; p.scanned > p.Scan || row.Discarded || row.State == event.StateSent || row.State == event.StateUnknown {
		return
	}
	if row.State == event.StateDead {
		p.block(row, Hold, "dead")
		return
	}
	p.matchRules(&row.Event)
	p.types[row.Type] = true
	e, failure := p.describe(&row.Event)
	e.Outcome, e.Reason = p.outcome(row, failure)
	p.report.Totals.add(e.Outcome)
	if failure == nil {
		if p.topics[e.Topic] == nil {
			p.topics[e.Topic] = &Topic{Topic: e.Topic}
		}
		p.topics[e.Topic].add(&e)
	} else {
		e.Code, e.Reason = failure.Code, failure.Text
	}
	if len(p.report.Events) < p.Limit {
		p.report.Events = append(p.report.Events, e)
	}
	if e.Outcome == Reject && len(p.report.Rejected) < p.Limit {
		p.report.Rejected = append(p.report.Rejected, e)
	}
}

// describe routes and encodes an event. After a failure it returns what is known so far.
func (p *previewer) describe(row *event.Event) (Event, *event.Failure) {
	to, failure := p.router.Route(row)
	e := Event{ID: text(string(row.Row)), EventID: text(row.ID), EventType: text(row.Type),
		Topic: text(to.Topic), Partition: to.Partition, Headers: []string{}}
	if to.Key != nil {
		e.Key = new(text(*to.Key))
	}
	if row.Malformed != nil {
		failure = &event.Failure{Code: "ROW_MALFORMED", Text: row.Malformed.Error()}
	}
	if failure != nil {
		return e, failure
	}
	record, failure := p.encoder.Encode(row, to)
	if failure != nil {
		return e, failure
	}
	e.Partition = record.Partition
	for _, h := range record.Headers {
		e.Headers = append(e.Headers, text(h.Name))
	}
	if record.Value != nil {
		e.ValueBytes = new(len(record.Value))
	}
	if e.Bytes = recordsize.BatchOverhead + recordsize.Of(&record); e.Bytes > p.maxBytes {
		return e, &event.Failure{Code: "MESSAGE_TOO_LARGE", Text: fmt.Sprintf("record is %d bytes, client limit %d (max.request.size)", e.Bytes, p.maxBytes)}
	}
	return e, nil
}

// outcome reports a rejection even behind a blocking event, so that one dry run finds all of them.
func (p *previewer) outcome(row *event.EventRow, failure *event.Failure) (_ Outcome, reason string) {
	var earlier blocker
	if row.Key != nil {
		earlier = p.blocked[sha256.Sum256([]byte(*row.Key))]
	}
	switch {
	case p.skipAll:
		return Skip, ""
	case failure != nil:
		p.block(row, Hold, "rejected")
		return Reject, ""
	case earlier.outcome != "":
		return earlier.outcome, earlier.reason
	case row.State == event.StateSending:
		p.block(row, Wait, "claimed")
		return Wait, "claimed; sent once the claim has expired"
	case row.NextRetryAt.After(p.now):
		if row.State == event.StateFailed { // a scheduled event does not block its key
			p.block(row, Wait, "failed")
		} else if row.BlocksKey {
			p.block(row, Wait, "future")
			return Wait, "future-dated; blocks its key until " + row.NextRetryAt.UTC().Format(time.RFC3339)
		}
		return Wait, "due at " + row.NextRetryAt.UTC().Format(time.RFC3339)
	}
	return Send, ""
}

func (p *previewer) block(row *event.EventRow, outcome Outcome, state string) {
	if row.Key == nil || outcome == Hold && p.cfg.Relay.Retry.OnDead == event.OnDeadSkip {
		return
	}
	if key := sha256.Sum256([]byte(*row.Key)); p.blocked[key].outcome != Hold {
		p.blocked[key] = blocker{outcome, "behind " + state + " event " + text(row.ID)}
	}
}

// text shows binary values in hex, since JSON would replace their bytes and make different keys look equal.
func text(s string) string {
	if utf8.ValidString(s) {
		return s
	}
	return fmt.Sprintf(`\x%x`, s)
}
