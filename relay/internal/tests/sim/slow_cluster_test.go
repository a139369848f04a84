//go:build synctests

package sim

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
)

// eachDelivery runs oneRelay with both kinds of delivery.
func eachDelivery(t *testing.T, s scenario, f func(t *testing.T, w *world)) {
	for name, atLeastOnce := range map[string]bool{"exactly-once": false, "at-least-once": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := s
			s.atLeastOnce = atLeastOnce
			oneRelay(t, s, f)
		})
	}
}

// oneRelay runs f with one relay in the default configuration, then checks the promises.
func oneRelay(t *testing.T, s scenario, f func(t *testing.T, w *world)) {
	s.flows, s.lanes, s.partitions, s.batch, s.attempts, s.onDead = 2, 16, 6, 3000, 3, event.OnDeadHold
	s.session, s.drain, s.span, s.brokers = 10*time.Second, 30*time.Second, time.Hour, max(s.brokers, 1)
	s.properties = append(slices.Clone(s.properties), [2]string{"request.timeout.ms", "20000"})
	year := <-years
	defer func() { years <- year }()
	path := newFile(t)
	synctest.Test(t, func(t *testing.T) {
		moveTo(year)
		w := newWorld(t, s, path)
		defer w.close()
		require.NoError(t, w.cluster.CreateTopic("bulk", s.partitions, nil))
		w.topicIDs["bulk"] = w.cluster.TopicInfo("bulk").TopicID
		defer w.open(0, 0).end()
		f(t, w)
		w.check()
	})
}

// deliver commits n events at once and requires that they are sent within a virtual time limit.
func (w *world) deliver(n, size int, limit time.Duration) {
	tx, err := w.db.Begin()
	require.NoError(w.t, err)
	for i := range n {
		w.insert(tx, outbox.Event{ID: fmt.Sprint("e", w.call("deliver")), AggregateType: "Order", AggregateID: fmt.Sprint("k", i%100),
			Type: "Changed", Topic: "bulk", Payload: []byte(`"` + strings.Repeat("x", size) + `"`)})
	}
	require.NoError(w.t, tx.Commit())
	began := time.Now()
	for left := n; left > 0; left = w.pending(false) {
		require.Less(w.t, time.Since(began), limit, "%d events are left", left)
		time.Sleep(time.Second)
	}
}

func TestSlowCluster_DrainsWithoutRewriting(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		slowness
		brokers, events, size int
		limit                 time.Duration
	}{
		"byte quota":             {slowness{byteQuota: 100_000}, 1, 600, 10_000, 75 * s},
		"small byte quota":       {slowness{byteQuota: 5000}, 1, 400, 1000, 130 * s},
		"events above the quota": {slowness{byteQuota: 10_000}, 1, 4, 500_000, 250 * s},
		"request quota":          {slowness{throttle: s}, 3, 200, 2000, 90 * s},
		"250 ms round trip":      {slowness{roundTrip: s / 4, handshake: 5 * s / 4}, 3, 200, 2000, 90 * s},
		"800 ms round trip":      {slowness{roundTrip: 4 * s / 5, handshake: 4 * s}, 3, 200, 2000, 300 * s},
		"slow handshakes":        {slowness{handshake: 4 * s}, 3, 200, 2000, 200 * s},
		"low bandwidth":          {slowness{bandwidth: 20_000}, 3, 300, 5000, 130 * s},
	} {
		t.Run(name, func(t *testing.T) {
			eachDelivery(t, scenario{slowness: c.slowness, brokers: c.brokers}, func(t *testing.T, w *world) {
				w.deliver(c.events, c.size, c.limit)
				allowed := c.events / 10
				if c.bandwidth > 0 { // A transaction whose partitions share one narrow link may time out, and is written again.
					allowed = c.events / 3
				}
				require.LessOrEqual(t, len(w.read(kgo.ReadUncommitted())), c.events+allowed, "records written, including aborted ones")
			})
		})
	}
}

func TestSlowCluster_AdaptsWhileRunning(t *testing.T) {
	const s = time.Second
	for name, slow := range map[string]slowness{
		"byte quota":         {byteQuota: 20_000},
		"round trip":         {roundTrip: s / 2, handshake: 5 * s / 2},
		"bandwidth":          {bandwidth: 30_000},
		"slow replicas":      {slowKey: kmsg.Produce, slowBy: 6 * s},
		"slow offset commit": {slowKey: kmsg.TxnOffsetCommit, slowBy: 5 * s},
	} {
		t.Run(name, func(t *testing.T) {
			slow.slowFrom = 10 * s
			eachDelivery(t, scenario{slowness: slow}, func(_ *testing.T, w *world) {
				w.deliver(150, 10_000, slow.slowFrom)
				time.Sleep(slow.slowFrom)
				w.deliver(150, 10_000, 300*s)
			})
		})
	}
}

func TestSlowCluster_OutlivesItsOnlyBootstrapServer(t *testing.T) {
	eachDelivery(t, scenario{brokers: 3, properties: [][2]string{{"bootstrap.servers", brokerAddress(0)}}}, func(t *testing.T, w *world) {
		w.deliver(1, 10, 10*time.Second)
		w.blackHole.Store(brokerAddress(0))
		require.NoError(t, w.cluster.RemoveNode(0))
		w.deliver(600, 10, 40*time.Second)
		for range 8 { // every transactional client has to be created
			w.deliver(10, 10, 3*time.Second)
		}
		_, _, err := w.cluster.AddNode(0, firstPort) // for the final check
		require.NoError(t, err)
	})
}

// The client that aborts the transaction is created before the relay knows that the server is gone.
func TestSlowCluster_AbortsATransactionAbandonedAsTheBootstrapServerDies(t *testing.T) {
	oneRelay(t, scenario{brokers: 3, properties: [][2]string{{"bootstrap.servers", brokerAddress(0)}}}, func(t *testing.T, w *world) {
		w.deliver(1, 10, 10*time.Second)
		abandoned := make(chan struct{})
		refusal := kfault(kmsg.TxnOffsetCommit, kerr.UnknownServerError)
		refusal.When = func(r kmsg.Request) bool {
			ofEvents := strings.Count(r.(*kmsg.TxnOffsetCommitRequest).TransactionalID, "/") == 3
			if !ofEvents || w.blackHole.Swap(brokerAddress(0)) != nil {
				return false
			}
			close(abandoned)
			return true
		}
		w.cluster.Fault(refusal)
		var delivery sync.WaitGroup
		delivery.Go(func() { w.deliver(1, 10, 40*time.Second) })
		<-abandoned
		require.NoError(t, w.cluster.RemoveNode(0))
		time.Sleep(10 * time.Second) // brokers would abort it after 15
		open := w.openTransactions("bulk")
		delivery.Wait()
		require.Zero(t, open, "partitions whose read_committed consumers are held up")
		_, _, err := w.cluster.AddNode(0, firstPort) // for the final check
		require.NoError(t, err)
	})
}

func (w *world) openTransactions(topic string) (partitions int) {
	for _, p := range w.cluster.PartitionInfos(topic) {
		if p.LastStableOffset < p.HighWatermark {
			partitions++
		}
	}
	return partitions
}

func TestSlowCluster_KeepsToMaxRequestSize(t *testing.T) {
	for _, limit := range []int{1024, 20_000} {
		t.Run(fmt.Sprint(limit), func(t *testing.T) {
			eachDelivery(t, scenario{properties: [][2]string{{"max.request.size", fmt.Sprint(limit)}}}, func(t *testing.T, w *world) {
				w.deliver(600, 200, 20*time.Second)
				w.traffic.mu.Lock()
				defer w.traffic.mu.Unlock()
				require.LessOrEqual(t, w.traffic.largest, limit)
			})
		})
	}
}
