package facts

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
	"github.com/postrider/postrider/relay/internal/task"
)

// optionalWait is how long a relay without lanes holds events back for a control topic that does not answer.
const optionalWait = 5 * time.Second

var errChanged = errors.New("it has changed meanwhile")

func topicOf(t *topics.Info) Topic { return Topic{t.Name, t.ID(), t.Partitions} }

// Keys implements topics.Memory. It makes requests only for an unknown topic, or one with another count than is remembered.
func (b *Book) Keys(ctx context.Context, found []*topics.Info) []topics.Keys {
	keys, unsettled := b.recall(found)
	if len(unsettled) == 0 {
		return keys
	}
	// A write waits only briefly, so the work must outlast it, or on a slow cluster it would never end.
	done := make(chan error, 1)
	settle := func(ctx context.Context) error { return b.settle(ctx, unsettled) }
	if !b.topic.Conn.Go(func() { done <- b.inTurn(context.WithoutCancel(ctx), settle) }) {
		done <- context.Canceled
	}
	var err error
	select {
	case err = <-done:
	case <-ctx.Done():
		err = ctx.Err()
	}
	keys, unsettled = b.recall(found)
	for i, t := range found {
		if slices.Contains(unsettled, t) {
			keys[i].Failure = b.unavailable(t.Name, cmp.Or(err, errChanged))
		}
	}
	return keys
}

func (b *Book) unavailable(topic string, err error) *event.Failure {
	f := &event.Failure{Class: event.ClassUnavailable, Code: conn.CodeUnreachable, Hint: b.topic.Conn.WaitHint(),
		Text: "topic " + topic + ": cannot compare its partition count with the control topic: " + err.Error()}
	if conn.IsForbidden(err) {
		f.Code, f.Hint = "TOPIC_AUTHORIZATION_FAILED", b.topic.GrantHint(err)
	}
	return f
}

// recall returns what the known facts say, and the topics for which those are not enough.
func (b *Book) recall(found []*topics.Info) (keys []topics.Keys, unsettled []*topics.Info) {
	keys = make([]topics.Keys, len(found))
	b.mu.Lock()
	defer b.mu.Unlock()
	for i, info := range found {
		t := topicOf(info)
		count := b.known.count(t)
		switch keys[i].Partitions = b.known.KeyPartitions(t); {
		case !b.open || info.Failure != nil:
		case b.refusal != nil:
			keys[i].Failure = &event.Failure{Class: event.ClassUnavailable, Code: "RULES_OUTDATED", Text: b.refusal.Error()}
		case b.waited:
			unsettled = append(unsettled, info)
		case t.Name == b.DeadLetterTopic:
		case b.known.uses(t) && (count == t.Partitions || !b.readAt.Before(info.FetchedAt())):
		case count == 0 && b.refusedFor(t) != "":
			keys[i].Failure = joinFailure(t.Name, b.refusedFor(t))
		default:
			unsettled = append(unsettled, info)
		}
	}
	return keys, unsettled
}

// settle learns or records the topics' counts. A Book that is optional goes on with what it knows.
func (b *Book) settle(ctx context.Context, found []*topics.Info) error {
	if _, found = b.recall(found); len(found) == 0 { // Another flow has had its turn.
		return nil
	}
	b.recheck = b.recheck || b.waited
	if err := b.briefly(ctx, b.read); err != nil && !b.Optional {
		return err
	} else if err != nil {
		b.topic.Conn.Log.Warn("the control topic is unavailable, so partition counts are kept in memory until it is back", "error", err)
		b.locked(func() { b.readAt = time.Now() })
		b.refuseStaleRules() // by what it has read while it stood by
	}
	b.locked(func() { b.waited = false })
	if slices.ContainsFunc(found, func(t *topics.Info) bool { return b.known.Grown(topicOf(t)) && !b.grown[topicOf(t)] }) {
		task.Signal(b.changed) // Watch waits for its turn, and so sees what is saved below.
	}
	_, found = b.recall(found)
	var unknown []Topic
	for _, info := range found {
		if t := topicOf(info); !b.known.uses(t) {
			t.Partitions = b.known.KeyPartitions(t)
			unknown = append(unknown, t)
		}
	}
	var others map[string]string
	if b.isNew {
		others = b.otherWriters(ctx, unknown)
	}
	var keys []string
	for _, t := range unknown {
		f := t.countFact()
		if f.Outbox = others[t.Name]; f.Outbox != "" {
			f.Partitions = 0
		}
		keys = append(keys, f.Key())
	}
	return b.briefly(ctx, func(ctx context.Context) error { return b.save(ctx, keys) })
}

func (b *Book) briefly(ctx context.Context, request func(context.Context) error) error {
	if !b.Optional {
		return request(ctx)
	}
	ctx, cancel := context.WithTimeout(ctx, b.topic.Conn.Stretch(optionalWait))
	defer cancel()
	return request(ctx)
}
