//go:build synctests

package consumersim

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// TestSimulation runs whole consumers in virtual time, with faults drawn from a seed.
//
//	POSTRIDER_SIM_SEEDS   how many seeds; defaults to 20, 150 in the full tier
//	POSTRIDER_SIM_START   the first; defaults to POSTRIDER_TEST_SEED, or 1
//	POSTRIDER_SIM_SEED    only this one
func TestSimulation(t *testing.T) {
	eachSeed(t, tier.Pick[uint64](20, 150), func(t *testing.T, seed uint64) { run(t, newScenario(seed)) })
}

func eachSeed(t *testing.T, seeds uint64, test func(*testing.T, uint64)) {
	start, n := environment("POSTRIDER_SIM_START", tier.Seed(t)), environment("POSTRIDER_SIM_SEEDS", seeds)
	if testing.Short() {
		n = min(n, 40)
	}
	if one := environment("POSTRIDER_SIM_SEED", 0); one != 0 {
		start, n = one, 1
	}
	for seed := start; seed < start+n; seed++ {
		t.Run(strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			test(t, seed)
		})
	}
}

func environment(name string, otherwise uint64) uint64 {
	if n, err := strconv.ParseUint(os.Getenv(name), 10, 64); err == nil {
		return n
	}
	return otherwise
}

// live runs the world from its first to its last moment.
func (w *world) live() {
	var all sync.WaitGroup
	all.Go(w.produce)
	last := make([]*process, w.slots)
	for i := range last {
		all.Go(func() { last[i] = w.slot(i) })
	}
	watching := make(chan struct{})
	var watch sync.WaitGroup
	watch.Go(func() {
		for sleepOr(400*time.Millisecond, watching) {
			w.checkOffsets()
		}
	})
	all.Wait()
	w.calm.Store(true)
	w.survivors = last
	w.note("no faults any more")
	w.settle()
	for _, p := range last {
		p.end()
	}
	close(watching)
	watch.Wait()
	w.check()
}

// produce writes the events over the span, some of them twice.
func (w *world) produce() {
	seq := map[string]int{}
	var written []*kgo.Record
	write := func(r *kgo.Record) {
		copied := *r
		defer func() {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.ids[copied.Partition][copied.Offset] = string(r.Headers[0].Value)
		}()
		require.NoError(w.t, w.client.ProduceSync(context.Background(), &copied).FirstErr())
		w.note("written %s key %s to %d-%d", r.Headers[0].Value, r.Key, copied.Partition, copied.Offset)
	}
	for n := range w.events {
		key := fmt.Sprintf("k%d", w.number(w.keys))
		r := &kgo.Record{
			Topic: topic, Key: []byte(key), Value: []byte(strconv.Itoa(seq[key])),
			Headers: []kgo.RecordHeader{{Key: "event_id", Value: []byte(eventID(n))}, {Key: "event_type", Value: []byte(w.types[eventID(n)])}},
		}
		if w.types[eventID(n)] != ignoredType {
			seq[key]++
		}
		written = append(written, r)
		write(r)
		if n%(w.events/(w.repeats+1)+1) == 5 {
			write(written[w.number(len(written))])
		}
		time.Sleep(time.Duration(w.number(int(2 * w.span / time.Duration(w.events)))))
	}
}

// slot is a place where one consumer after the other runs: stopped in good order, or killed. The last is returned.
func (w *world) slot(i int) *process {
	for life := 1; ; life++ {
		p := w.launch(i, life)
		time.Sleep(time.Duration(w.number(int(w.span / 2))))
		switch {
		case time.Since(w.start) > w.span && p.upgraded:
			return p
		case w.number(2) == 0:
			p.kill()
		default:
			w.note("%s is stopped", p.name)
			p.end()
		}
		time.Sleep(time.Duration(w.number(int(2 * w.session))))
	}
}

// checkOffsets holds that the group's offset is never ahead of the database: what is below it is applied or parked.
func (w *world) checkOffsets() {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	offsets, err := w.admin.FetchOffsets(ctx, group) // asked first: the database may only be further
	if err != nil {
		return
	}
	for partition := range w.partitions {
		o, _ := offsets.Lookup(topic, partition)
		// A member that the group had thrown out and that came back without being told may commit what it knew before.
		if o.At < w.checked[partition] && w.cutRate+w.delayRate == 0 {
			w.fail("K03: the offset of partition %d went back from %d to %d", partition, w.checked[partition], o.At)
		}
		for ; w.checked[partition] < o.At; w.checked[partition]++ {
			id := w.idAt(partition, w.checked[partition])
			var known int
			require.NoError(w.t, w.db.QueryRow(`SELECT (SELECT COUNT(*) FROM inbox_events WHERE consumer_group = ?2 AND event_id = ?1) +
				(SELECT COUNT(*) FROM inbox_parked WHERE consumer_group = ?2 AND event_id = ?1)`, id, group).Scan(&known))
			if known == 0 {
				w.fail("K05: offset %d of partition %d is committed, and event %s at %d is neither applied nor parked",
					o.At, partition, id, w.checked[partition])
			}
		}
	}
}

func (w *world) idAt(partition int32, offset int64) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.ids[partition][offset]
}

// read returns a partition's records below an offset.
func (w *world) read(from string, partition int32, end int64) (records []*kgo.Record) {
	c, err := kgo.NewClient(kgo.SeedBrokers(seedAddress), kgo.Dialer(w.net.DialContext), kgo.DisableClientMetrics(),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{from: {partition: kgo.NewOffset().At(0)}}))
	require.NoError(w.t, err)
	defer c.Close()
	for next := int64(0); next < end; {
		c.PollFetches(context.Background()).EachRecord(func(r *kgo.Record) {
			if next = r.Offset + 1; r.Offset < end {
				records = append(records, r)
			}
		})
	}
	return records
}

// settle waits until everything is read, then replays what is dead, as people do, until nothing is parked.
func (w *world) settle() {
	replayed := make([]int64, 2)
	for round := 0; ; round++ {
		for limit := time.Now().Add(10 * time.Minute); !w.drained(); time.Sleep(time.Second) {
			if time.Now().After(limit) {
				if w.stuck = w.coordinatorIsStuck(); w.stuck {
					w.t.Log("the in-process coordinator is stuck: what is missing is not held against the consumers")
					return
				}
				w.fail("P5: the consumers do not get to the end")
				return
			}
		}
		var parked int
		require.NoError(w.t, w.db.QueryRow("SELECT COUNT(*) FROM inbox_parked").Scan(&parked))
		if parked == 0 {
			return
		}
		if round > 20 {
			w.fail("P5: %d events stay parked after everything was replayed", parked)
			return
		}
		w.repaired.Store(true)
		w.replay(replayed)
	}
}

// coordinatorIsStuck says whether the in-process broker's group hangs in a rebalance: it forgets the session timeout of
// a member whom it cannot answer, and waits for a dead leader without end. A broker does neither.
func (w *world) coordinatorIsStuck() bool {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	described, err := w.admin.DescribeGroups(ctx, group)
	return err != nil || described[group].Err != nil || described[group].State != "Stable"
}

// replay gives the group its letters again, those of a key in their order.
func (w *world) replay(done []int64) {
	ends, err := w.admin.ListEndOffsets(context.Background(), group+".dead")
	require.NoError(w.t, err)
	for partition := range int32(2) {
		end, _ := ends.Lookup(group+".dead", partition)
		for _, l := range w.read(group+".dead", partition, end.Offset) {
			if l.Offset < done[partition] {
				continue
			}
			r := &kgo.Record{Topic: group + ".replay", Key: l.Key, Value: l.Value, Headers: append(l.Headers, kgo.RecordHeader{Key: consumer.HeaderReplayBy, Value: []byte("sim")})}
			require.NoError(w.t, w.client.ProduceSync(context.Background(), r).FirstErr())
			w.note("replayed %s", l.Headers[0].Value)
		}
		done[partition] = end.Offset
	}
}

// drained says whether the group's offsets are at the end of every topic.
func (w *world) drained() bool {
	ends, err := w.admin.ListEndOffsets(context.Background(), topic, group+".retry.1", group+".retry.2", group+".replay")
	require.NoError(w.t, err)
	offsets, err := w.admin.FetchOffsets(context.Background(), group)
	if err != nil {
		return false
	}
	all := true
	ends.Each(func(e kadm.ListedOffset) {
		o, _ := offsets.Lookup(e.Topic, e.Partition)
		all = all && (e.Offset == 0 || o.At == e.Offset || w.wasCommitted(e) || strings.Contains(e.Topic, ".retry.") && w.retries == 0)
	})
	return all
}

// wasCommitted reports whether the broker has acknowledged a partition's end to its owner. After network faults, a former
// owner can overwrite that with an older offset, as checkOffsets allows, and only a new record would move it again.
func (w *world) wasCommitted(end kadm.ListedOffset) bool {
	return w.cutRate+w.delayRate > 0 && slices.ContainsFunc(w.survivors, func(p *process) bool {
		return slices.Contains(p.Status(), consumer.PartitionStatus{Topic: end.Topic, Partition: end.Partition, Committed: end.Offset})
	})
}

// check holds the promises after the end.
func (w *world) check() {
	rows, err := w.db.Query("SELECT event_id, record_key, seq FROM effects ORDER BY n")
	require.NoError(w.t, err)
	defer rows.Close()
	seen, next := map[string]int{}, map[string]int{}
	for rows.Next() {
		var id, key string
		var seq int
		require.NoError(w.t, rows.Scan(&id, &key, &seq))
		if seen[id]++; seen[id] > 1 {
			w.fail("P5: event %s is in effect %d times", id, seen[id])
			continue
		}
		if w.policy != consumer.Skip && seq != next[key] {
			w.fail("P5: order of key %s: %d came where %d was due", key, seq, next[key])
		}
		next[key] = seq + 1
	}
	require.NoError(w.t, rows.Err())
	for n := range w.events {
		switch ignored := w.types[eventID(n)] == ignoredType; {
		case ignored && seen[eventID(n)] > 0:
			w.fail("P5: event %s was to be ignored", eventID(n))
		case !ignored && seen[eventID(n)] == 0 && !w.stuck:
			w.fail("P5: event %s is missing", eventID(n))
		}
	}
}
