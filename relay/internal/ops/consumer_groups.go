package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/store"
)

// ConsumerGroup is a group with its committed offsets, which callers share and must not change.
type ConsumerGroup struct {
	Name    string
	State   string               // It is empty if the group was not listed.
	Topics  []string             // These are the ones that the caller asks about, sorted.
	Offsets kadm.OffsetResponses // They may cover more, since events also wait in retry and replay topics.
	Err     error                // It says why the offsets could not be read.
}

func newConsumerGroup(name string, offsets kadm.OffsetResponses, err error) ConsumerGroup {
	if errors.Is(err, kerr.GroupIDNotFound) { // Other brokers report an unknown group as one without offsets.
		err = nil
	}
	return ConsumerGroup{Name: name, Topics: slices.Sorted(maps.Keys(offsets)), Offsets: offsets, Err: err}
}

// Within leaves out of Topics all but the given ones.
func (g ConsumerGroup) Within(topics []string) ConsumerGroup {
	g.Topics = slices.DeleteFunc(slices.Clone(g.Topics), func(topic string) bool { return !slices.Contains(topics, topic) })
	return g
}

// Reading returns the groups that have offsets in the topics, each Within them.
func Reading(groups []ConsumerGroup, topics []string) (found []ConsumerGroup) {
	for _, g := range groups {
		if g = g.Within(topics); len(g.Topics) > 0 {
			found = append(found, g)
		}
	}
	return found
}

// Groups asks Kafka about consumer groups, and remembers the answers that are costly to repeat on a cluster with
// thousands of them. It holds no connection, and is safe for concurrent use.
type Groups struct {
	Refusals
	cfg *store.Target

	listTurn chan struct{} // It guards the three fields below, and makes callers share a listing in progress.
	listed   []ConsumerGroup
	listErr  error
	listedAt time.Time

	countsMu sync.Mutex
	counts   map[string]countedTopic // The key is a group.
}

// NewGroups makes no request.
func NewGroups(cfg *store.Target) *Groups {
	return &Groups{cfg: cfg, listTurn: make(chan struct{}, 1), counts: map[string]countedTopic{}}
}

// List returns the groups that this user may describe, by name, with all their topics. It reuses a listing that began
// after since. With an error, it returns those that it could read.
func (gs *Groups) List(ctx context.Context, client *kgo.Client, since time.Time) ([]ConsumerGroup, error) {
	select {
	case gs.listTurn <- struct{}{}:
		defer func() { <-gs.listTurn }()
	case <-ctx.Done():
		return nil, fmt.Errorf("list consumer groups: %w", ctx.Err())
	}
	if !gs.listedAt.After(since) {
		began := time.Now()
		gs.listed, gs.listErr = gs.list(ctx, client)
		if gs.listedAt = began; gs.listErr != nil && (len(gs.listed) == 0 || ctx.Err() != nil) {
			gs.listedAt = time.Time{} // The next caller may have more time, or find Kafka back.
		}
	}
	return slices.Clone(gs.listed), gs.listErr
}

func (gs *Groups) list(ctx context.Context, client *kgo.Client) (groups []ConsumerGroup, err error) {
	gs.forget()
	listed, err := kadm.NewClient(client).ListGroups(ctx)
	for _, g := range gs.Named(ctx, client, listed.Groups()...) {
		if g.State = listed[g.Name].State; g.Err == nil {
			groups = append(groups, g)
		} else if !Refused(g.Err) {
			err = cmp.Or(err, g.Err)
		}
	}
	if err != nil {
		err = fmt.Errorf("list consumer groups: %w", err)
	}
	return groups, err
}

// Named returns each of the groups once, sorted. Unlike a listing, it shows which of them this user may not describe.
func (gs *Groups) Named(ctx context.Context, client *kgo.Client, names ...string) (groups []ConsumerGroup) {
	var ask []string
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		err := gs.recent(DescribeGroup, name)
		if groups = append(groups, ConsumerGroup{Name: name, Err: err}); err == nil {
			ask = append(ask, name)
		}
	}
	answers := kadm.NewClient(client).FetchManyOffsets(ctx, ask...)
	for i, g := range groups {
		if answer := answers[g.Name]; g.Err == nil {
			gs.record(DescribeGroup, g.Name, answer.Err)
			groups[i] = newConsumerGroup(g.Name, answer.Fetched, answer.Err)
		}
	}
	return groups
}

// Current returns the present offsets of the named groups, and of those that a listing has found on the topics.
// The error is that of List.
func (gs *Groups) Current(ctx context.Context, client *kgo.Client, since time.Time, topics, named []string) ([]ConsumerGroup, error) {
	// A silent broker holds up the listing, but need not hide the groups of the others.
	listing, cancel := context.WithTimeout(ctx, TimeLimit(listTimeout))
	defer cancel()
	listed, err := gs.List(listing, client, since)
	states := map[string]string{}
	for _, g := range Reading(listed, topics) {
		states[g.Name] = g.State
	}
	groups := gs.Named(ctx, client, slices.AppendSeq(slices.Clone(named), maps.Keys(states))...)
	for i, g := range groups {
		groups[i].State = states[g.Name]
		groups[i] = groups[i].Within(topics)
	}
	return groups, err
}

const listTimeout = 10 * time.Second
