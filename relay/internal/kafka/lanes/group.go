// Package lanes decides which relay owns which lane, and hands a lane over without losing or repeating an event.
//
// The relays of an outbox form a consumer group on the control topic, whose partitions are the lanes. They use it only for
// membership and offsets, and never consume through it. A lane changes owner in these steps:
//
//  1. The group revokes it. The old owner waits for its events in flight and their marks, and commits the lane's offset
//     (Group.onRevoked). If the old owner has died instead, its session expires.
//  2. The group assigns it. The new owner waits until no transaction of the old one can commit, and fences it if
//     necessary. It then reads the progress that the old one has left (takeover.recover).
//  3. The engine marks those rows as sent, and starts to read the lane (event.LaneKeeper.Take).
//  4. The new owner commits the offset under its own name, and only then may it publish (takeover.claim).
//
// A stale owner cannot commit after step 2, because each transaction adds its lanes' offsets under its own generation. This
// also makes it safe to go on if step 1 times out. With at-least-once delivery there are no transactions and no progress: a
// new owner publishes from step 3 on, and repeats what the old one has not marked.
//
// Not every member gets lanes. The leader keeps the others as standbys (balancer.go), by what each offers when it joins
// (standby.go). A relay that stays behind asks for more of them (scaler.go).
//
// Ownership holds the state of each lane under one lock, and does no I/O. Group.Run starts one goroutine each for
// takeovers and periodic commits, for fencing, for unmarked rows, for the binding, for the offer, and for noticing a deleted
// control topic. The client library calls the group's callbacks from one more. Calls to the LaneKeeper never overlap.
package lanes

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/binding"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
)

// Hooks reports what happens in the group, for metrics. Its methods are called one after the other and must not block.
type Hooks interface {
	// Rebalanced is called when the group has begun a rebalance.
	Rebalanced()
	// TookOver is called when this relay has come to own lanes, with the time since they were assigned.
	TookOver(lanes int, took time.Duration)
}

// Group is one relay's part in the consumer group.
type Group struct {
	Ownership *Ownership

	topic     *control.Topic
	guard     *binding.Guard
	log       *slog.Logger
	keeper    *keeper
	committer *committer
	unmarked  *unmarkedWriter
	standby   *standby
	assigned  chan struct{} // wakes the takeover
	fatal     chan error
	access    access

	checking sync.Mutex // It keeps CheckAhead apart from Run, and guards running.
	running  bool
	checked  atomic.Bool
}

// Options configures a Group. The zero value works.
type Options struct {
	DrainTimeout time.Duration // It bounds the wait for a revoked lane's events in flight.
	Hooks        Hooks
	Standbys     Standbys
	// Worked is true once this process has worked with the same settings. A refusal is then waited out.
	Worked *atomic.Bool
}

// New makes no request.
func New(topic *control.Topic, guard *binding.Guard, o Options) *Group {
	own := newOwnership(topic, o.Hooks, func() progress.Metadata {
		return progress.Metadata{Format: progress.Format, Binding: guard.Current(), Run: topic.Run, Flows: topic.Flows, Facts: guard.Facts.Digest()}
	})
	g := &Group{
		Ownership: own, topic: topic, guard: guard, log: topic.Conn.Log,
		keeper:    &keeper{drainTimeout: cmp.Or(max(o.DrainTimeout, 0), 30*time.Second), busy: make(chan struct{}, 1)},
		committer: newCommitter(topic, own),
		unmarked:  newUnmarkedWriter(topic, own),
		access:    access{worked: cmp.Or(o.Worked, new(atomic.Bool))},
		assigned:  make(chan struct{}, 1), fatal: make(chan error, 1),
	}
	g.unmarked.source = g.keeper
	g.standby = &standby{Standbys: o.Standbys, group: g}
	return g
}

// Topic returns the control topic.
func (g *Group) Topic() *control.Topic { return g.topic }

// Close closes the Group's clients and the topic's Conn.
func (g *Group) Close() {
	g.committer.close()
	g.topic.Conn.Close()
}

// Run is event.Lanes.Run, and may be called once. It closes the Group.
func (g *Group) Run(ctx context.Context, k event.LaneKeeper) error {
	defer g.Close()
	g.keeper.LaneKeeper = k
	for ctx.Err() == nil {
		if err := g.prepare(ctx); err != nil || ctx.Err() != nil {
			return err
		}
		if topicDeleted, err := g.participate(ctx); !topicDeleted {
			return err
		}
		g.Ownership.reset()
		g.topic.Conn.Replace(g.topic.Conn.Client(), "the control topic "+g.topic.Name+" needs a metadata refresh")
	}
	return nil
}

// participate is a member of the group until ctx ends, an error is fatal, or the control topic is deleted.
func (g *Group) participate(ctx context.Context) (topicDeleted bool, err error) {
	connected, disconnect := context.WithCancel(context.WithoutCancel(ctx))
	defer disconnect()
	client, err := kgo.NewClient(g.topic.Conn.ClientOptions(append(g.memberOptions(), kgo.WithContext(connected), settings.AnyRequestSize())...)...)
	if err != nil {
		return false, fmt.Errorf("create the group client: %w", err)
	}
	client.PauseFetchTopics(g.topic.Name)

	working, stop := context.WithCancel(context.WithoutCancel(ctx))
	deleted := make(chan struct{})
	var workers sync.WaitGroup
	workers.Go(func() { g.maintain(working) })
	workers.Go(func() { g.topic.FenceInBackground(working) })
	workers.Go(func() { g.unmarked.run(working) })
	workers.Go(func() { g.standby.run(working, client.ForceRebalance) })
	workers.Go(func() { g.fail(g.guard.Watch(working, g)) })
	workers.Go(func() {
		if g.topic.AwaitDeletion(working) {
			close(deleted)
		}
	})
	select {
	case <-ctx.Done():
		// A takeover that has marked its rows gets a moment to commit, or the next owner would mark them again.
		limited, cancel := context.WithTimeout(working, g.topic.Conn.Stretch(control.LastTry))
		g.Ownership.awaitTakeover(limited, g.Ownership.inPhase(claiming))
		cancel()
	case err = <-g.fatal:
	case <-deleted:
		topicDeleted = true
	}
	stop()
	workers.Wait()
	if topicDeleted {
		// No progress tells the next owner what is in flight, so the lanes are drained while this relay is still a member.
		g.log.Warn("the control topic was deleted; recreating it if needed and reassigning the lanes. "+
			"Its progress records are lost, so events that a crashed relay had sent but not marked will be sent again", "topic", g.topic.Name)
		g.keeper.drain(context.WithoutCancel(ctx), g.Ownership.abandon())
	}
	g.leave(ctx, client, disconnect)
	return topicDeleted, err
}

// fail ends Run with an error, unless that is nil or another has come first.
func (g *Group) fail(err error) {
	if err == nil {
		return
	}
	select {
	case g.fatal <- err:
	default:
	}
}

// Generation implements binding.Member.
func (g *Group) Generation() int32 { return g.Ownership.lastMember().Generation }

// Settled implements binding.Member.
func (g *Group) Settled() bool { return g.Ownership.Settled() }

// SkipBinding implements binding.Member.
func (g *Group) SkipBinding(offset int64) { g.Ownership.skipBinding(offset) }

// CommitOwned implements binding.Member.
func (g *Group) CommitOwned(ctx context.Context) {
	g.committer.commitChanged(ctx, g.Ownership.inPhase(owned))
}

// refreshLows asks the engine for the lanes' low watermarks.
func (g *Group) refreshLows(lanes []int32) {
	for _, lane := range lanes {
		if low, ok := g.keeper.Low(lane); ok {
			g.Ownership.setLow(lane, low)
		}
	}
}

// keeper serializes the calls that change the engine's lanes.
type keeper struct {
	event.LaneKeeper
	drainTimeout time.Duration
	busy         chan struct{} // holds a token during a call
}

func (k *keeper) take(ctx context.Context, lanes []event.TakenLane) error {
	k.busy <- struct{}{}
	defer func() { <-k.busy }()
	return k.Take(ctx, lanes)
}

// drain stops the reading of lanes, and waits for their events in flight.
func (k *keeper) drain(ctx context.Context, lanes []int32) {
	if len(lanes) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, k.drainTimeout)
	defer cancel()
	k.busy <- struct{}{}
	defer func() { <-k.busy }()
	k.Give(ctx, lanes)
}

// lose stops the work on lanes that another relay may already own.
func (k *keeper) lose(lanes []int32) {
	if len(lanes) == 0 {
		return
	}
	k.busy <- struct{}{}
	defer func() { <-k.busy }()
	k.Lose(lanes)
}
