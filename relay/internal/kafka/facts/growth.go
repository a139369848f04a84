package facts

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/task"
)

// watchEvery is how soon an idle relay notices that a topic has grown.
const watchEvery = 30 * time.Second

// maxAssumed bounds the facts for a template that fits most of a cluster.
const maxAssumed = 1000

// Topic is a topic as the brokers describe it.
type Topic struct {
	Name       string
	ID         [16]byte
	Partitions int32
}

func (t Topic) fact() progress.Fact { return progress.TopicFact(t.Name, t.ID) }

func (t Topic) countFact() progress.Fact {
	f := t.fact()
	f.Partitions = t.Partitions
	return f
}

// Describe leaves out the topics that are missing, or that this user may not describe.
func Describe(ctx context.Context, client kmsg.Requestor, names []string) (found []Topic, err error) {
	if len(names) == 0 { // Such a request would ask for all topics.
		return nil, nil
	}
	req := kmsg.NewPtrMetadataRequest()
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return nil, fmt.Errorf("look up the outbox's topics: %w", err)
	}
	for _, t := range resp.Topics {
		if t.Topic != nil && len(t.Partitions) > 0 {
			found = append(found, Topic{*t.Topic, t.TopicID, int32(len(t.Partitions))})
		}
	}
	return found, nil
}

// Grown reports whether a topic has partitions that get no keys.
func (s *Set) Grown(t Topic) bool { return s.KeyPartitions(t) < t.Partitions }

// Growth describes a topic that has Grown, and says what to do.
func (s *Set) Growth(t Topic) (problem string, fix diagnosis.Text) {
	return fmt.Sprintf("has %d partitions, but its keys stay in the first %d, so that they keep their order", t.Partitions, s.KeyPartitions(t)),
		diagnosis.Say("to use them all, stop the relays, let the consumers catch up, and run ").Run("postrider topics adopt " + t.Name)
}

// Watch reports the topics that have grown, also while no event is published. It returns why the relay must stop, or nil
// when ctx ends.
func (b *Book) Watch(ctx context.Context) error {
	tick := time.NewTicker(b.topic.Conn.Options.Shared.Interval(watchEvery))
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		case <-b.changed:
		}
		b.mu.Lock()
		open, refusal := b.open, b.refusal
		b.mu.Unlock()
		if refusal != nil {
			return refusal
		} else if !open {
			continue
		}
		if err := b.inTurn(ctx, b.survey); err != nil {
			b.topic.Conn.Log.Debug("cannot check whether topics have grown", "error", err)
		}
	}
}

func (b *Book) survey(ctx context.Context) error {
	topics, err := Describe(ctx, b.topic.Conn.Client(), b.known.Topics())
	if err == nil && (b.recheck || slices.ContainsFunc(topics, b.known.Grown)) { // Another relay may have adopted the count.
		err = b.read(ctx)
	}
	if err != nil {
		return err
	}
	grown := map[Topic]bool{}
	for _, t := range slices.DeleteFunc(topics, func(t Topic) bool { return !b.known.Grown(t) }) {
		if grown[t] = true; !b.grown[t] {
			problem, fix := b.known.Growth(t)
			b.topic.Conn.Log.Warn("topic warning", "topic", t.Name, "problem", problem, "advice", fix)
		}
	}
	if b.grown = grown; b.OnGrown != nil {
		b.OnGrown(len(grown))
	}
	return b.save(ctx, slices.Collect(maps.Keys(b.unsaved)))
}

// adoptAll takes up the partitions that the remembered topics have now.
func (b *Book) adoptAll(ctx context.Context) error {
	var names, keys []string
	for topic := range b.known.counts {
		names = append(names, topic.Topic)
	}
	topics, err := Describe(ctx, b.topic.Conn.Client(), names)
	if err != nil {
		return err
	}
	for _, t := range slices.DeleteFunc(topics, func(t Topic) bool { return !b.known.Grown(t) }) {
		f := t.countFact()
		if f.Assumed = !b.known.uses(t); !f.Assumed {
			b.topic.Conn.Log.Info("using all partitions of a topic, as the relay of an earlier release would have", "topic", t.Name, "partitions", t.Partitions)
			task.Signal(b.changed)
		}
		keys = append(keys, f.Key())
	}
	return b.save(ctx, keys)
}

// inheritedCounts is for the first start after an upgrade. A quiet topic could otherwise grow unnoticed before its next event.
func (b *Book) inheritedCounts(ctx context.Context) (keys []string, err error) {
	used := b.Used(ctx)
	existing, err := b.topic.Conn.Admin().ListTopics(ctx)
	assumed := 0
	for _, t := range existing.Sorted() {
		f := Topic{t.Topic, t.ID, int32(len(t.Partitions))}.countFact()
		switch f.Assumed = !slices.Contains(used, t.Topic); {
		case f.Partitions == 0, t.Topic == b.DeadLetterTopic:
		case !f.Assumed:
			keys = append(keys, f.Key())
		case assumed < maxAssumed && b.Fits != nil && b.Fits(t.Topic) && !strings.HasSuffix(t.Topic, event.ControlSuffix):
			keys, assumed = append(keys, f.Key()), assumed+1
		}
	}
	return keys, err
}
