package kafka

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/wait"
)

// quietJoin is how long a member waits for its group before it logs why.
const quietJoin = 5 * time.Second

func (m *Member) logUnreachable() {
	if err := m.advertised.explain(nil); err != nil {
		m.Log.Warn("cannot join the group", "error", err)
	}
}

func (m *Member) logJoinWait() {
	if m.logUnreachable(); m.Joining() && m.Health.Count(problemKafka) == 0 && m.advertised.reached.Load() {
		m.Log.Info("waiting for partitions", "meaning", "the group is waiting for its other members; "+
			"one that crashed or exited without leaving counts until its session times out (45s, "+
			"unless Options.Kafka sets kgo.SessionTimeout)")
	}
}

// cancelTimeout bounds the wait for canceled workers. The inbox makes it safe to leave them behind.
const cancelTimeout = 2 * time.Second

// assigned adds partitions. The client fetches them after it returns.
func (m *Member) assigned(_ context.Context, client *kgo.Client, added map[string][]int32) {
	m.client.Store(client) // Callbacks can run before kgo.NewClient has returned.
	m.interruptPoll()
	m.Health.Clear(problemGroup)
	client.ResumeFetchPartitions(added) // They may have been revoked while they were paused.
	if len(added) > 0 {
		m.Log.Info("partitions assigned", "partitions", rangesOf(added))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for topic, partitions := range added {
		for _, n := range partitions {
			p := newPartition(m, TopicPartition{topic, n})
			m.parts[p.At] = p
			m.running.Go(p.prepare)
		}
	}
	m.partitions.Store(int64(len(m.parts)))
	m.joined.Store(true)
}

// revoked lets running handlers finish within RevokeTimeout, and then commits the offsets for the next owner. The group
// waits meanwhile, and the client keeps sending heartbeats.
func (m *Member) revoked(ctx context.Context, _ *kgo.Client, gone map[string][]int32) {
	if leaving := m.leaving(gone); len(leaving) > 0 {
		m.Log.Info("partitions revoked", "partitions", rangesOf(gone))
		m.interruptPoll()
		m.quiesce(leaving, m.RevokeTimeout)
		m.saveLast(ctx, leaving)
		m.commit(ctx, leaving)
		m.forget(leaving)
	}
}

// lost cancels the handlers of partitions that another member already owns, and commits nothing.
func (m *Member) lost(_ context.Context, _ *kgo.Client, gone map[string][]int32) {
	if leaving := m.leaving(gone); len(leaving) > 0 {
		m.Log.Warn("partitions lost: this member was removed from the group", "partitions", rangesOf(gone))
		m.interruptPoll()
		m.quiesce(leaving, 0)
		m.forget(leaving)
	}
}

// rangesOf names partitions for the log, topic by topic: a consumer may have hundreds.
func rangesOf(partitions map[string][]int32) (names []string) {
	for _, topic := range slices.Sorted(maps.Keys(partitions)) {
		sorted, first := slices.Sorted(slices.Values(partitions[topic])), ""
		for i, n := range sorted {
			if i == 0 || sorted[i-1] != n-1 {
				first = TopicPartition{topic, n}.String()
				names = append(names, first)
			} else {
				names[len(names)-1] = fmt.Sprint(first, "..", n)
			}
		}
	}
	return names
}

func (m *Member) leaving(gone map[string][]int32) []*Partition {
	return slices.DeleteFunc(m.Owned(), func(p *Partition) bool { return !slices.Contains(gone[p.At.Topic], p.At.Partition) })
}

// quiesce waits for running handlers, and cancels them after the timeout.
func (m *Member) quiesce(leaving []*Partition, timeout time.Duration) {
	var all sync.WaitGroup
	for _, p := range leaving {
		idle := p.close()
		all.Go(func() {
			finished := wait.For(idle, timeout)
			if p.cancel(); !finished && timeout > 0 {
				p.log.Warn("handler canceled: partition revocation timed out", "after", timeout)
			}
			if !wait.For(idle, cancelTimeout) {
				p.log.Error("handler or commit still running after the partition was given up; the inbox keeps its event from being applied twice", "after", cancelTimeout)
			}
		})
	}
	all.Wait()
}

// forget voids what the partitions have not saved. A checkpoint may still wait for its connection, and Distrust would no
// longer reach them.
func (m *Member) forget(leaving []*Partition) {
	for _, p := range leaving {
		p.locked(p.hold)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range leaving {
		if m.parts[p.At] == p {
			delete(m.parts, p.At)
		}
		m.Health.Clear(problemFetch(p.At), problemStalled(p.At), problemGap(p.At))
	}
	m.partitions.Store(int64(len(m.parts)))
}
