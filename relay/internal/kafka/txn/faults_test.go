package txn

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// Counters of many keys are written while requests and responses of every kind are lost. In the end each number is
// committed once, in order and at its receipt, and the progress says the same.
func TestProducer_NoDuplicatesWhateverIsLost(t *testing.T) {
	t.Parallel()
	eachForm(t, func(t *testing.T, lanes laneMaker) {
		kafkatest.EachBroker(t, func(t *testing.T, seed string) {
			for n := range tier.Pick[uint64](1, 3) {
				t.Run(fmt.Sprint(n), func(t *testing.T) {
					t.Parallel()
					losses(t, seed, lanes, n)
				})
			}
		})
	})
}

func losses(t *testing.T, seed string, lanes laneMaker, n uint64) {
	const keys, numbers = 20, 30
	topic := kafkatest.NewTopic(t, seed, 4, nil)
	g := lanes(t, seed, 3)
	var mu sync.Mutex
	random := rand.New(rand.NewPCG(n, 7))
	healthy := true
	wire := &kafkatest.Tap{Fault: func(key int16) kafkatest.Fault {
		mu.Lock()
		defer mu.Unlock()
		often := 0
		switch kmsg.Key(key) {
		case kmsg.EndTxn, kmsg.TxnOffsetCommit:
			often = 6
		case kmsg.Produce, kmsg.InitProducerID, kmsg.AddPartitionsToTxn:
			often = 25
		}
		if healthy || often == 0 || random.IntN(often) > 0 {
			return kafkatest.Pass
		}
		return kafkatest.Fault(1 + random.IntN(4))
	}}
	s := openTx(t, seed, g, conn.Options{Dial: wire.Dial, ResponseTimeout: 150 * time.Millisecond}, kafkatest.ShortTimeouts...)
	w := &lossWriter{g: g, next: make([]int, keys), receipts: map[event.Receipt]string{}, rows: map[event.RowID]event.SentRow{}}
	choice := rand.New(rand.NewPCG(n, 8))
	w.write(t, s, topic, numbers, choice)
	mu.Lock()
	healthy = false
	mu.Unlock()
	deadline := time.Now().Add(2 * kafkatest.HangLimit)
	for w.left(numbers) && time.Now().Before(deadline) {
		w.write(t, s, topic, numbers, choice)
	}
	require.False(t, w.left(numbers), "records are left")
	mu.Lock()
	healthy = true
	mu.Unlock()
	require.NoError(t, s.Close(kafkatest.Context(t)))
	kafkatest.RequireCommittedInOrder(t, seed, topic, keys, numbers)
	for p, held := range kafkatest.ReadCommitted(t, seed, topic) {
		for _, r := range held {
			require.Equal(t, string(r.Key)+" "+string(r.Value), w.receipts[event.Receipt{Topic: topic, Partition: int32(p), Offset: r.Offset}])
		}
	}
	for _, records := range kafkatest.CommittedRecords(t, seed, g.topic.Name) {
		for _, r := range records {
			rows, err := progress.Decode(r.Value)
			require.NoError(t, err)
			for _, row := range rows {
				if want, wanted := w.rows[row.Row]; wanted || !g.useInline { // An inline row was checked when it was written.
					require.Equal(t, want, row)
				}
				delete(w.rows, row.Row)
			}
		}
	}
	require.Empty(t, w.rows, "neither in records nor in metadata")
}

// listed returns the inline progress of the group's stable offsets.
func listed(t *testing.T, g *fakeLanes) map[event.RowID]event.SentRow {
	t.Helper()
	rows := map[event.RowID]event.SentRow{}
	for _, o := range groupOffsets(t, g) {
		sent, err := o.Metadata.Rows()
		require.NoError(t, err)
		for _, row := range sent {
			rows[row.Row] = row
		}
	}
	return rows
}

// lossWriter writes each key's counter from the first number that is not acknowledged.
type lossWriter struct {
	g        *fakeLanes
	next     []int
	receipts map[event.Receipt]string
	rows     map[event.RowID]event.SentRow
}

func (w *lossWriter) left(numbers int) bool {
	for _, n := range w.next {
		if n < numbers {
			return true
		}
	}
	return false
}

func (w *lossWriter) write(t *testing.T, s *Producer, topic string, numbers int, random *rand.Rand) {
	var recs []event.Record
	var of []int
	for k, from := range w.next {
		for n := from; n < min(numbers, from+random.IntN(4)); n++ {
			r := kafkatest.Row(topic, fmt.Sprint("k", k), fmt.Sprint(n), int32(k%3))
			if random.IntN(50) == 0 {
				r.Row = kafkatest.LongRowID + r.Row
			}
			recs = append(recs, r)
			of = append(of, k)
		}
	}
	results := kafkatest.SendNow(t, s, recs...)
	var there map[event.RowID]event.SentRow
	if w.g.useInline {
		there = listed(t, w.g)
	}
	stopped := map[int]bool{}
	for i, r := range results {
		k := of[i]
		if r.Failure != nil {
			require.Equal(t, event.ClassUnavailable, r.Failure.Class, "%v", r.Failure)
			stopped[k] = true
			continue
		}
		require.False(t, stopped[k], "sent behind one that was not")
		w.next[k]++
		w.receipts[r.Receipt] = string(recs[i].Key) + " " + string(recs[i].Value)
		w.rows[recs[i].Row] = event.SentRow{Row: recs[i].Row, Event: recs[i].Event, Receipt: r.Receipt}
		// The next owner must find each unmarked row: inline, or else in a record, which losses checks.
		if there[recs[i].Row] == w.rows[recs[i].Row] {
			delete(w.rows, recs[i].Row)
		}
	}
	kafkatest.Mark(results)
}

// POSTRIDER_TEST_KAFKA_TO_KILL names an instance of dev/servers whose broker may be killed. Start one with
// POSTRIDER_DEV_INSTANCE=NAME dev/servers up kafka.
func TestProducer_NoDuplicatesWithTheBrokerKilled(t *testing.T) {
	instance := os.Getenv("POSTRIDER_TEST_KAFKA_TO_KILL")
	if instance == "" {
		t.Skip("set POSTRIDER_TEST_KAFKA_TO_KILL to the name of an instance of dev/servers whose broker may be killed")
	}
	found := regexp.MustCompile(`POSTRIDER_TEST_KAFKA='([^']*)'`).FindStringSubmatch(devServers(t, instance, "env", "kafka"))
	require.NotNil(t, found)
	seed := found[1]
	const keys, numbers = 20, 100_000
	topic := kafkatest.NewTopic(t, seed, 4, nil)
	g := newLanes(t, seed, 3)
	s := openTx(t, seed, g, conn.Options{ResponseTimeout: 300 * time.Millisecond})
	w := &lossWriter{g: g, next: make([]int, keys), receipts: map[event.Receipt]string{}, rows: map[event.RowID]event.SentRow{}}
	random := rand.New(rand.NewPCG(1, 1))
	for range 4 {
		killed := make(chan struct{})
		go func() {
			defer close(killed)
			time.Sleep(time.Duration(random.IntN(1000)) * time.Millisecond) // The kill can then hit any step of a transaction.
			devServers(t, instance, "kill", "kafka")
			devServers(t, instance, "up", "kafka")
		}()
		choice := rand.New(rand.NewPCG(2, 2))
		for down := true; down; {
			w.write(t, s, topic, numbers, choice)
			select {
			case <-killed:
				down = false
			default:
			}
		}
		returned := time.Now()
		sent := len(w.receipts)
		for len(w.receipts) == sent {
			require.Less(t, time.Since(returned), kafkatest.HangLimit, "nothing goes through")
			w.write(t, s, topic, numbers, choice)
		}
		t.Logf("%d sent; the first %s after the broker was back", sent, time.Since(returned).Round(time.Millisecond))
	}
	require.NoError(t, s.Close(kafkatest.Context(t)))
	there := map[string]int{}
	for p, held := range kafkatest.ReadCommitted(t, seed, topic) {
		for _, r := range held {
			key := string(r.Key)
			require.Equal(t, fmt.Sprint(there[key]), string(r.Value), "key %s", key)
			there[key]++
			require.Equal(t, key+" "+string(r.Value), w.receipts[event.Receipt{Topic: topic, Partition: int32(p), Offset: r.Offset}])
		}
	}
	for k, n := range w.next {
		require.Equal(t, n, there[fmt.Sprint("k", k)], "what is there is what was reported")
	}
}

// devServers runs dev/servers for an instance.
func devServers(t *testing.T, instance string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "../../../../dev/servers", args...)
	cmd.Env = append(os.Environ(), "POSTRIDER_DEV_INSTANCE="+instance)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}
