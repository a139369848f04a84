package facts

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
)

// askFor bounds the questions about a topic's writers. A broker that is down must not keep a new outbox from publishing.
const askFor = 5 * time.Second

// Joining describes a topic of another outbox, and says what to do.
func Joining(other string) (problem, fix string) {
	return fmt.Sprintf("outbox %.249q publishes to it, and this outbox is new", other),
		"if this is another environment or service, give it topics of its own, with topic or routes\n" +
			"if both are meant to share it, as shards do, set outbox.shares_topics: true"
}

func joinFailure(topic, other string) *event.Failure {
	problem, fix := Joining(other)
	return &event.Failure{Class: event.ClassUnavailable, Code: "TOPIC_OF_ANOTHER_OUTBOX", Text: "topic " + topic + ": " + problem, Hint: diagnosis.Say(strings.ReplaceAll(fix, "\n", "; "))}
}

// refusedFor returns the outbox that an earlier check has found on a topic. That lasts, or publishing to any other topic
// would end the outbox's being new, and a restart would then let it in.
func (b *Book) refusedFor(t Topic) string {
	for _, other := range b.known.others[t.fact()] {
		if b.MayShare != nil && !b.MayShare(other) {
			return other
		}
	}
	return ""
}

// otherWriters returns, by topic, an outbox that this one must not join. Errors only leave topics out: many relays lack the
// ACLs to ask, and many brokers the APIs.
func (b *Book) otherWriters(ctx context.Context, unknown []Topic) map[string]string {
	if b.MayShare == nil || len(unknown) == 0 {
		return nil
	}
	asking, cancel := context.WithTimeout(ctx, b.topic.Conn.Stretch(askFor))
	defer cancel()
	others, friendly := map[string]string{}, map[string]bool{}
	for topic, outboxes := range writers(asking, b.topic, unknown) {
		if slices.Contains(outboxes, b.topic.Outbox) { // It has published there, though its control topic has lost the facts.
			continue
		}
		for _, name := range outboxes {
			if _, asked := friendly[name]; !asked {
				friendly[name] = b.MayShare(name) || b.SameTable != nil && b.SameTable(asking, name)
			}
			if !friendly[name] {
				others[topic] = name
			}
		}
	}
	return others
}

// writers returns, by topic, the outboxes whose transactional producers the partitions remember.
func writers(ctx context.Context, via *control.Topic, of []Topic) map[string][]string {
	var names []string
	for _, t := range of {
		names = append(names, t.Name)
	}
	denied, _ := topics.Denied(ctx, via.Conn.Client(), kadm.OpRead, names) // Unlike DescribeProducers, this is not a denied request.
	var partitions kadm.TopicsSet
	for _, t := range of {
		if !slices.Contains(denied, t.Name) {
			partitions.Add(t.Name, control.AllLanes(t.Partitions)...)
		}
	}
	if len(partitions) == 0 { // Either request would then ask for everything.
		return nil
	}
	written := map[int64][]string{}
	producers, _ := via.Conn.Admin().DescribeProducers(ctx, partitions)
	producers.EachProducer(func(p kadm.DescribedProducer) { written[p.ProducerID] = append(written[p.ProducerID], p.Topic) })
	if len(written) == 0 {
		return nil
	}
	outboxes := map[string][]string{}
	listed, _ := via.Conn.Admin().ListTransactions(ctx, slices.Collect(maps.Keys(written)), nil)
	for _, l := range listed.Sorted() {
		if name, _, ok := strings.Cut(l.TxnID, event.ControlSuffix+"/"); ok {
			for _, topic := range written[l.ProducerID] {
				outboxes[topic] = append(outboxes[topic], name)
			}
		}
	}
	return outboxes
}

// Predict returns, by topic, the outboxes for which a relay would hold events back. It changes nothing.
func Predict(ctx context.Context, topic *control.Topic, known *Set, unbound bool, o Options, of []Topic) map[string]string {
	b := &Book{Options: o, topic: topic, known: *known}
	of = slices.DeleteFunc(slices.Clone(of), func(t Topic) bool { return known.Remembers(t) || t.Name == o.DeadLetterTopic })
	others := map[string]string{}
	if len(known.counts) == 0 && (unbound || known.born) {
		maps.Copy(others, b.otherWriters(ctx, of))
	}
	for _, t := range of {
		if other := b.refusedFor(t); other != "" {
			others[t.Name] = other
		}
	}
	return others
}
