package ops

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/format"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/kafka/facts"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/record/partitioner"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/text/credential"
)

// Origins are the outboxes whose relays may have written the copies in a dead-letter topic.
type Origins []*origin

type origin struct {
	name     string // for --outbox; empty outside a list
	router   record.Router
	encoder  record.Encoder
	compacts func() bool // whether record.json: auto does, which the payload column's type decides

	partitioner partitioner.Name
	remembered  func(topic string) string
}

// OriginsOf takes one outbox or a list, and the cluster that has the topic.
func OriginsOf(ctx context.Context, cfg *config.Config, kafka *cluster.Access, deadLetterTopic string) Origins {
	if len(cfg.Outboxes()) == 0 {
		return Origins{newOrigin(ctx, cfg, kafka, "")}
	}
	var all, writers Origins
	for _, entry := range cfg.Outboxes() {
		o, topic := newOrigin(ctx, &entry.Config, kafka, entry.Outbox.Name), entry.Relay.Retry.DeadLetterTopic
		tenants := entry.Discover != config.Discover{} // its name and topics are only samples
		if tenants {
			o.name = anyOutbox
		}
		if all = append(all, o); topic == deadLetterTopic || tenants && topic != "" {
			writers = append(writers, o)
		}
	}
	if len(writers) == 0 {
		return all
	}
	return writers
}

const anyOutbox = "NAME"

func newOrigin(ctx context.Context, cfg *config.Config, kafka *cluster.Access, name string) *origin {
	return &origin{name: name, router: cfg.Router(), encoder: cfg.Encoder(), compacts: sync.OnceValue(func() bool {
		resolved, err := format.ResolveJSON(ctx, cfg, cfg.Encoder())
		return err != nil || resolved.CompactJSON
	}), partitioner: cmp.Or(partitioner.Name(cfg.Record.Partitioner), partitioner.Murmur2), remembered: againstFacts(ctx, &store.Target{Config: *cfg, Cluster: kafka})}
}

// againstFacts returns a function that says why what the outbox remembers forbids a replay to a topic.
func againstFacts(ctx context.Context, cfg *store.Target) func(topic string) string {
	read := sync.OnceValues(func() (*facts.Set, error) { return store.ReadFacts(ctx, cfg) })
	check := func(topic string) (reason string, err error) {
		known, err := read()
		if err != nil || cfg.FieldRules().Check(known.Fields()) != nil {
			return "may predate field rules that this configuration lacks", err
		}
		err = cfg.Cluster.WithClient(ctx, func(client *kgo.Client) error {
			found, err := facts.Describe(ctx, client, []string{topic})
			if slices.ContainsFunc(found, known.Grown) {
				reason = "would move its key, because its topic has partitions that are not adopted"
			}
			return err
		})
		return reason, err
	}
	var reasons sync.Map
	return func(topic string) string {
		reason, _ := reasons.LoadOrStore(topic, sync.OnceValue(func() string {
			reason, err := check(topic)
			if err != nil {
				return "cannot be checked against the control topic: " + err.Error()
			}
			return reason
		}))
		return reason.(func() string)()
	}
}

// Check is a deadletters.Act.CheckCopy. A copy does not name its outbox, so it must suit all that route its event to
// its topic or, if none does, all of them.
func (all Origins) Check(l *deadletters.Letter, r *kgo.Record) (reason, outbox string) {
	e := event.Event{ID: l.EventID, Type: l.Type, Payload: r.Value}
	if r.Key != nil {
		e.Key = new(string(r.Key))
	}
	for _, h := range r.Headers {
		switch h.Key {
		case "aggregate_type":
			e.AggregateType = string(h.Value)
		case "aggregate_id":
			e.AggregateID = string(h.Value)
		}
	}
	likely := slices.DeleteFunc(slices.Clone(all), func(o *origin) bool {
		to, _ := o.router.Route(&e)
		return to.Topic != l.Topic
	})
	if len(likely) == 0 {
		likely, e.Topic = all, l.Topic
	}
	for _, o := range likely {
		if reason = cmp.Or(reason, o.refusal(&e, r)); reason == "" {
			reason = o.remembered(l.Topic)
		}
	}
	if len(likely) > 1 {
		return reason, anyOutbox
	}
	return reason, likely[0].name
}

func (o *origin) refusal(e *event.Event, r *kgo.Record) string {
	const notApplied = ", which a replay does not apply"
	switch {
	case o.encoder.Transform != nil:
		return "may predate the current field rules" + notApplied
	case o.encoder.Convert != nil:
		return "lacks the formats and columns of the record settings" + notApplied
	}
	to, _ := o.router.Route(e)
	enc := o.encoder
	enc.CompactJSON = o.compacts()
	want, failure := enc.Encode(e, to)
	denied := func(h kgo.RecordHeader) bool {
		return credential.Withheld(enc.DenyHeaders, enc.AllowHeaders, h.Key) && !strings.HasPrefix(h.Key, "postrider_dead_") &&
			!slices.ContainsFunc(want.Headers, func(own event.Header) bool { return own.Name == h.Key })
	}
	// Routes cannot be matched without the event's types, which Debezium's headers omit.
	mayBePlaced := enc.Profile == record.ProfileDebezium && slices.ContainsFunc(o.router.Routes, func(route record.Route) bool {
		topic, _ := route.Topic.Static()
		return (route.Partition != nil || !route.Key.Empty()) && (topic == "" || topic == to.Topic || o.router.Rename != nil)
	})
	switch {
	case failure != nil, !bytes.Equal(want.Value, r.Value), (want.Value == nil) != (r.Value == nil):
		return "lacks the envelope or other record settings" + notApplied
	case mayBePlaced, want.Partition != nil, !bytes.Equal(want.Key, r.Key):
		return "lacks the key or partition of its route" + notApplied
	case r.Key != nil && o.partitioner != partitioner.Murmur2:
		return "needs record.partitioner" + notApplied
	case slices.ContainsFunc(r.Headers, denied):
		return "has a credential or another header under record.headers.deny" + notApplied
	}
	return ""
}
