// Package repartition lets an outbox's keys move into the partitions that a topic has gained.
package repartition

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/facts"
	"github.com/postrider/postrider/relay/internal/kafka/topicread"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/store"
)

// settleWait bounds the wait for open transactions, behind which records could hide.
const settleWait = 20 * time.Second

// Plan is what an adoption would change. Its JSON form is public.
type Plan struct {
	Topic      string `json:"topic"`
	Partitions int32  `json:"partitions"`
	// Previous is the count that keys are hashed over, or 0 if the outbox has not published to the topic.
	Previous int32   `json:"previous_partitions"`
	Groups   []Group `json:"groups"`
	// Unknown says why Groups may be incomplete or wrong.
	Unknown string `json:"unknown,omitempty"`

	topic facts.Topic
}

// Group is a consumer group with offsets in the topic.
type Group struct {
	Name string `json:"name"`
	// Unread counts offsets, which include transactions' markers. It is 0 if only those are left.
	Unread int64 `json:"unread"`
}

// Moves reports whether there are partitions to adopt.
func (p *Plan) Moves() bool { return p.Previous > 0 && p.Previous < p.Partitions }

// Risk says why a key's later events could overtake its earlier ones, or returns "".
func (p *Plan) Risk() string {
	for _, g := range p.Groups {
		if g.Unread > 0 {
			return fmt.Sprintf("group %s has not read to the end", g.Name)
		}
	}
	if p.Unknown == "" && len(p.Groups) == 0 {
		return "no consumer group is visible on it"
	}
	return p.Unknown
}

// Survey changes nothing. Its result holds only while no relay is running.
func Survey(ctx context.Context, cfg *store.Target, name string) (*Plan, error) {
	p := &Plan{Topic: name, Groups: []Group{}}
	return p, cfg.Cluster.WithControlTopic(cfg.Outbox.Name, nil, func(topic *control.Topic) error {
		if err := topic.Conn.Reach(ctx); err != nil {
			return err
		}
		client := topic.Conn.Client().Client
		found, err := facts.Describe(ctx, client, []string{name})
		if err != nil {
			return err
		} else if len(found) == 0 {
			return diagnosis.NotFound.New(fmt.Sprintf("topic %.249q", name), "does not exist, or this user may not describe it").
				Say("check the name; ").Run("postrider doctor").Say(" lists the topics that have grown")
		}
		known, err := facts.Read(ctx, topic)
		if p.topic, p.Partitions = found[0], found[0].Partitions; err != nil || !known.Remembers(p.topic) {
			return topic.ExplainForbidden(err)
		}
		if p.Previous = known.KeyPartitions(p.topic); p.Moves() {
			if err := p.readGroups(ctx, cfg, client); err != nil {
				p.Unknown = "cannot tell whether its groups have read to the end: " + err.Error()
			}
		}
		return ctx.Err()
	})
}

func (p *Plan) readGroups(ctx context.Context, cfg *store.Target, client *kgo.Client) error {
	reader, err := topicread.New(ctx, client, p.Topic)
	if err != nil {
		return err
	}
	settling, cancel := context.WithTimeout(ctx, settleWait)
	defer cancel()
	extents, err := reader.Settled(settling)
	if err != nil {
		return fmt.Errorf("wait for open transactions: %w", err)
	}
	groups, err := ops.NewGroups(cfg).Current(ctx, client, time.Now(), []string{p.Topic}, cfg.Consumers.Groups)
	for _, g := range groups {
		if err = errors.Join(err, g.Err); len(g.Topics) == 0 {
			continue
		}
		group := Group{Name: g.Name}
		for partition, unread := range extents {
			if committed, ok := g.Offsets.Lookup(p.Topic, partition); ok {
				unread.From = max(unread.From, committed.At)
			}
			// Any error counts as a record: the first one found, or an ACL that hides them.
			if reader.Read(ctx, partition, unread, func(*kgo.Record) error { return errRecord }) != nil {
				group.Unread += unread.To - unread.From
			}
		}
		p.Groups = append(p.Groups, group)
	}
	return err
}

var errRecord = errors.New("found a record")

// Apply records the new count.
func (p *Plan) Apply(ctx context.Context, cfg *store.Target) error {
	return cfg.Cluster.WithControlTopic(cfg.Outbox.Name, nil, func(topic *control.Topic) error {
		return topic.ExplainForbidden(facts.Adopt(ctx, topic, p.topic))
	})
}
