package doctor

import (
	"context"
	"maps"
	"slices"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/kafka/facts"
	"github.com/postrider/postrider/relay/internal/store"
)

// facts compares the configuration and the topics with what the outbox remembers.
func (d *doctor) facts(ctx context.Context, group *cluster.Group) error {
	known, err := store.ReadFacts(ctx, d.Config)
	if err != nil {
		return err
	}
	o := store.FactOptions(d.Config)
	d.Record("protect.forgotten", o.Rules.Check(known.Fields()))
	own := append(d.topics(), d.eventTopics(ctx)...)
	topics, err := facts.Describe(ctx, group.Topic().Conn.Client(), append(known.Topics(), own...))
	if err != nil {
		return err
	}
	for _, t := range topics {
		if known.Grown(t) {
			problem, fix := known.Growth(t)
			d.AddTopic("kafka.new-partitions", t.Name, problem, fix)
		}
	}
	unbound, err := store.FirstStart(ctx, d.Config)
	o.SameTable = group.Guard.BindsThisTable
	others := facts.Predict(ctx, group.Topic(), known, unbound, o, slices.DeleteFunc(topics, func(t facts.Topic) bool { return !slices.Contains(own, t.Name) }))
	for _, topic := range slices.Sorted(maps.Keys(others)) {
		problem, fix := facts.Joining(others[topic])
		d.AddTopic("kafka.shared-topic", topic, problem, diagnosis.Say(fix))
	}
	return err
}
