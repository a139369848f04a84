package consumer

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// joinPatience is how long a member waits for its group without a word.
const joinPatience = 5 * time.Second

// tellWaiting says why nothing happens when the group lets a new member wait.
func (c *Consumer) tellWaiting() {
	c.mu.Lock()
	waits := !c.joined && c.problems[problemKafka] == nil && !c.lacksAllTopics()
	c.mu.Unlock()
	if waits {
		c.o.Logger.Info("waiting for partitions", "group", c.o.Group, "meaning", "the group is waiting for its other members; "+
			"one that crashed or exited without leaving counts until its session times out (45s, "+
			"unless Options.Kafka sets kgo.SessionTimeout)")
	}
}

// cutTimeout is how long one waits for handlers whose context has ended: they hold a transaction that
// cannot commit any more, so nothing depends on them.
const cutTimeout = 2 * time.Second

// assigned takes partitions on. The client fetches them after it returns.
func (c *Consumer) assigned(_ context.Context, client *kgo.Client, added map[string][]int32) {
	c.client.Store(client) // callbacks may run before the client's maker returns
	c.settlePoll()
	c.mu.Lock()
	c.joined = true
	delete(c.problems, problemGroup)
	var fresh []*partition
	for topic, partitions := range added {
		for _, n := range partitions {
			p := newPartition(c, topicPartition{topic, n})
			c.parts[p.at] = p
			fresh = append(fresh, p)
		}
	}
	c.divide()
	c.mu.Unlock()
	if len(fresh) > 0 {
		c.o.Logger.Info("partitions assigned", "group", c.o.Group, "partitions", placesOf(fresh))
	}
	for _, p := range fresh {
		client.ResumeFetchPartitions(map[string][]int32{p.at.topic: {p.at.partition}}) // it may have gone while paused
		c.running.Go(p.load)
	}
}

// divide gives each partition its share of the buffer.
func (c *Consumer) divide() {
	c.perPartition.Store(int64(c.o.MaxBufferedBytes / max(1, len(c.parts))))
}

// load reads which keys are parked; then the partition's workers may begin.
func (p *partition) load() {
	known := parkedKeys{ask: true} // of a retry topic or a replay, whose events have other owners
	for n := 1; p.source.kind == origin && !p.c.o.holds(); n++ {
		var err error
		if known, err = p.c.loadParked(p.ctx, p.at.topic); err == nil {
			break
		}
		if p.ctx.Err() != nil {
			return
		}
		if p.c.databaseFailed(p.ctx, err) {
			p.log.Error("partition is waiting for the database", "error", err)
		}
		select {
		case <-p.shut:
			return
		case <-time.After(p.c.o.Retry.pause(n)):
		}
	}
	defer p.c.settleDatabase()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.parked, p.loaded = known, true
	p.staff()
}

// revoked gives partitions up in good order: nothing new is begun, what runs may end within
// Options.RevokeTimeout, then what is done is committed and the next owner goes on from there.
// The group waits meanwhile; the client keeps the membership alive.
func (c *Consumer) revoked(ctx context.Context, _ *kgo.Client, gone map[string][]int32) {
	leaving := c.leaving(gone)
	if len(leaving) == 0 {
		return
	}
	c.o.Logger.Info("partitions revoked", "group", c.o.Group, "partitions", placesOf(leaving))
	c.settlePoll()
	c.quiesce(leaving, c.o.RevokeTimeout)
	c.commit(ctx, leaving)
	c.forget(leaving)
}

// lost gives partitions up that are somebody else's already: handlers end at once and nothing is
// committed. What they had done and not committed is a duplicate to the new owner.
func (c *Consumer) lost(_ context.Context, _ *kgo.Client, gone map[string][]int32) {
	leaving := c.leaving(gone)
	if len(leaving) == 0 {
		return
	}
	c.o.Logger.Warn("partitions lost: this member was removed from the group", "group", c.o.Group, "partitions", placesOf(leaving))
	c.settlePoll()
	c.quiesce(leaving, 0)
	c.forget(leaving)
}

// groupHook notes that the member is not in its group, until it has joined anew.
type groupHook struct{ c *Consumer }

// OnGroupManageError implements kgo.HookGroupManageError. The client calls it between OnPartitionsLost and the next join.
func (h groupHook) OnGroupManageError(err error) {
	if h.c.problem(problemGroup, fmt.Errorf("not a member: %w", err)) {
		h.c.o.Logger.Warn("not a member of the group; rejoining", "group", h.c.o.Group, "error", err)
	}
}

// placesOf names partitions for the log, topic by topic: a consumer may have hundreds.
func placesOf(parts []*partition) (places []string) {
	at := make([]topicPartition, 0, len(parts))
	for _, p := range parts {
		at = append(at, p.at)
	}
	slices.SortFunc(at, func(a, b topicPartition) int {
		return cmp.Or(strings.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
	})
	for len(at) > 0 {
		n := 1 // of the same topic, without a gap
		for n < len(at) && at[n] == (topicPartition{at[0].topic, at[0].partition + int32(n)}) {
			n++
		}
		place := at[0].String()
		if n > 1 {
			place += fmt.Sprint("..", at[n-1].partition)
		}
		places, at = append(places, place), at[n:]
	}
	return places
}

func (c *Consumer) leaving(gone map[string][]int32) []*partition {
	c.mu.Lock()
	defer c.mu.Unlock()
	var leaving []*partition
	for topic, partitions := range gone {
		for _, n := range partitions {
			if p := c.parts[topicPartition{topic, n}]; p != nil {
				leaving = append(leaving, p)
			}
		}
	}
	return leaving
}

// quiesce lets running handlers end within patience, then ends their context.
func (c *Consumer) quiesce(leaving []*partition, patience time.Duration) {
	var all sync.WaitGroup
	for _, p := range leaving {
		idle := p.close()
		all.Go(func() {
			if within(idle, patience) {
				p.cancel()
				return
			}
			p.cancel()
			if patience > 0 {
				p.log.Warn("handler canceled: partition revocation timed out", "after", patience)
			}
			if !within(idle, cutTimeout) {
				p.log.Error("handler still running after its context was canceled; its transaction cannot commit", "after", cutTimeout)
			}
		})
	}
	all.Wait()
}

func within(done <-chan struct{}, patience time.Duration) bool {
	timer := time.NewTimer(patience)
	defer timer.Stop()
	select {
	case <-done:
		return true
	case <-timer.C:
		return false
	}
}

func (c *Consumer) forget(leaving []*partition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range leaving {
		if c.parts[p.at] == p {
			delete(c.parts, p.at)
		}
		for _, key := range []string{problemLetters(p.at), problemHeld(p.at), problemFetch(p.at), problemStalled(p.at)} {
			delete(c.problems, key)
		}
	}
	c.divide()
}

// drain ends everything in order: running handlers, the offsets, the membership.
func (c *Consumer) drain() {
	all := c.owned()
	c.quiesce(all, c.o.ShutdownTimeout)
	ctx, cancel := context.WithTimeout(context.Background(), lastCommitTimeout)
	defer cancel()
	c.commit(ctx, all)
	c.forget(all)
	c.cut()
	c.leave()
	ended := make(chan struct{})
	go func() { c.running.Wait(); close(ended) }()
	within(ended, cutTimeout)
}
