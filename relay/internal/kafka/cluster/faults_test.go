package cluster_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/tests/clustertest"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/tests/relaytest"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// Counters of many keys are written while leaders move, connections break and brokers return errors. Like the engine, the
// test resends from the first unacknowledged number, and skips those that fail permanently.
func TestSink_KeepsKeyOrderThroughRandomFaults(t *testing.T) {
	t.Parallel()
	for seed := range tier.Pick[uint64](1, 4) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			storm(t, seed)
		})
	}
}

func storm(t *testing.T, seed uint64) {
	k := kafkatest.Cluster(t, kfake.NumBrokers(3), kfake.SeedTopics(4, "s1", "s2"))
	bootstrap := k.ListenAddrs()[0]
	wire := kafkatest.NewLink()
	s := open(t, clustertest.Access(t, kafkatest.Properties(bootstrap, "request.timeout.ms", "1000", "socket.connection.setup.timeout.ms", "300", "retry.backoff.max.ms", "200")),
		conn.Options{Dial: wire.Dial, ResponseTimeout: 100 * time.Millisecond})
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	forgetful := seed%2 == 0 // A broker that forgets the producer cannot detect a repeated record.
	faultsDone := make(chan struct{})
	go func() {
		defer close(faultsDone)
		injectFaults(ctx, k, wire, forgetful, rand.New(rand.NewPCG(seed, 1)))
	}()

	const numbers = 250
	keys := make([]*stormKey, 25)
	for i := range keys {
		keys[i] = &stormKey{name: fmt.Sprintf("key-%d", i), topic: fmt.Sprint("s", 1+i%2)}
	}
	w := &stormWriter{t: t, s: s, random: rand.New(rand.NewPCG(seed, 2)), keys: keys, numbers: numbers, acked: map[string]bool{}}
	deadline := time.Now().Add(kafkatest.HangLimit)
	for !w.done() {
		require.True(t, time.Now().Before(deadline), "the faults have ended, but records are left")
		if !w.round(t.Context()) {
			select { // Every key has records in flight.
			case <-w.answered:
			case <-time.After(time.Second):
			}
		}
	}
	<-faultsDone
	duplicates := w.check(kafkatest.ReadAll(t, bootstrap, "s1"), kafkatest.ReadAll(t, bootstrap, "s2"))
	if !forgetful {
		require.Zero(t, duplicates, "duplicates")
	}
}

// injectFaults runs until ctx ends, and then restores the network.
func injectFaults(ctx context.Context, k *kfake.Cluster, wire *kafkatest.Link, forgetful bool, random *rand.Rand) {
	answers := []*kerr.Error{kerr.NotLeaderForPartition, kerr.RequestTimedOut, kerr.NotEnoughReplicas, kerr.NotEnoughReplicasAfterAppend,
		kerr.KafkaStorageError, kerr.LeaderNotAvailable, kerr.ThrottlingQuotaExceeded}
	if forgetful {
		answers = append(answers, kerr.OutOfOrderSequenceNumber, kerr.UnknownProducerID)
	}
	addrs := k.ListenAddrs()
	for ctx.Err() == nil {
		switch random.IntN(6) {
		case 0:
			k.ShufflePartitionLeaders()
		case 1:
			wire.Set(kafkatest.LinkCut, addrs[random.IntN(len(addrs))])
		case 2:
			wire.Set(kafkatest.LinkHole, addrs[random.IntN(len(addrs))])
		case 3, 4:
			k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: answers[random.IntN(len(answers))], Count: 1 + random.IntN(3)})
		default:
			wire.Set(kafkatest.LinkUp, "")
		}
		select {
		case <-time.After(time.Duration(random.IntN(60)) * time.Millisecond):
		case <-ctx.Done():
		}
	}
	wire.Set(kafkatest.LinkUp, "")
}

// stormKey is the state of one key's counter.
type stormKey struct {
	name    string
	topic   string
	next    int // the first number that is not settled
	waiting int // records in flight
	results map[int]event.Result
}

type stormWriter struct {
	t       *testing.T
	s       *cluster.Flow
	random  *rand.Rand
	keys    []*stormKey
	numbers int

	mu       sync.Mutex
	acked    map[string]bool
	answered chan struct{}
}

func (w *stormWriter) done() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, k := range w.keys {
		if k.next < w.numbers {
			return false
		}
	}
	return true
}

// refusable numbers name a partition that does not exist, and so fail permanently.
func refusable(number int) bool { return number%97 == 96 }

// round writes a few numbers of each key that has none in flight. It returns false if there is no such key.
func (w *stormWriter) round(ctx context.Context) bool {
	var recs []event.Record
	var of []*stormKey
	var number []int
	beyond := int32(99)
	w.mu.Lock()
	w.answered = make(chan struct{}, 1)
	for _, k := range w.keys {
		if k.waiting > 0 {
			continue
		}
		k.results = map[int]event.Result{}
		for n := k.next; n < min(w.numbers, k.next+1+w.random.IntN(12)); n++ {
			r := kafkatest.Record(k.topic, k.name, strconv.Itoa(n))
			if refusable(n) {
				r.Partition = &beyond
			}
			recs, of, number = append(recs, r), append(of, k), append(number, n)
			k.waiting++
		}
	}
	answered := w.answered
	w.mu.Unlock()
	if len(recs) == 0 {
		return false
	}
	w.s.Write(ctx, recs, func(i int, r event.Result) {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.result(of[i], number[i], r)
		select {
		case answered <- struct{}{}:
		default:
		}
	})
	return true
}

// result is called with mu held. A rejection may be reported before earlier records of its key, so it waits for them all.
func (w *stormWriter) result(k *stormKey, number int, r event.Result) {
	k.results[number] = r
	if k.waiting--; k.waiting > 0 {
		return
	}
	stopped := false
	for n, from := k.next, k.next; n < from+len(k.results); n++ {
		f := k.results[n].Failure
		switch {
		case f == nil && stopped:
			w.t.Errorf("%s %d is acknowledged behind one that failed", k.name, n)
		case f == nil:
			w.acked[k.name+" "+strconv.Itoa(n)] = true
			k.next = n + 1
		case refusable(n) && f.Class == event.ClassPermanent && !stopped:
			k.next, stopped = n+1, true // An operator would skip it. The later ones were held back.
		case refusable(n) && f.Class == event.ClassPermanent, f.Class == event.ClassUnavailable, f.Class == event.ClassHeld:
			stopped = true
		default:
			w.t.Errorf("%s %d: %v", k.name, n, f)
		}
	}
}

// check returns the number of duplicates.
func (w *stormWriter) check(topics ...[][]relaytest.SinkRecord) int {
	first := map[string]int{}
	seen := map[string]bool{}
	duplicates := 0
	for _, partitions := range topics {
		for _, held := range partitions {
			for _, r := range held {
				number, err := strconv.Atoi(string(r.Value))
				require.NoError(w.t, err)
				name := string(r.Key) + " " + string(r.Value)
				if seen[name] {
					duplicates++
					continue
				}
				seen[name] = true
				require.GreaterOrEqual(w.t, number, first[string(r.Key)], "%s overtakes", name)
				first[string(r.Key)] = number + 1
			}
		}
	}
	for name := range w.acked {
		require.True(w.t, seen[name], "%s was acknowledged and is not there", name)
	}
	refused := w.numbers / 97
	require.Len(w.t, seen, len(w.keys)*(w.numbers-refused))
	w.t.Logf("%d records, %d duplicates", len(seen), duplicates)
	return duplicates
}
