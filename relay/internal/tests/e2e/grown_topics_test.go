package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const manyKeys = 30

// growTopic returns once a broker describes the new partitions.
func (r *rig) growTopic(partitions int) {
	r.t.Helper()
	grown, err := r.admin.UpdatePartitions(r.t.Context(), partitions, r.name)
	require.NoError(r.t, err)
	require.NoError(r.t, grown.Error())
	r.await("the new partitions", func() bool {
		ends, err := kadm.NewClient(r.kafkaClient()).ListEndOffsets(r.t.Context(), r.name)
		return err == nil && ends.Error() == nil && len(ends[r.name]) == partitions
	})
}

// requireNewestHashedOver checks the last event of each key against the Java client's partitioner.
func (r *rig) requireNewestHashedOver(partitions int) {
	r.t.Helper()
	checked := 0
	for _, record := range r.records() {
		var n int
		_, err := fmt.Sscanf(header(record, "event_id"), "e%d", &n)
		if require.NoError(r.t, err); n > r.written-manyKeys {
			require.EqualValues(r.t, kgo.StickyKeyPartitioner(nil).ForTopic(r.name).Partition(record, partitions), record.Partition, "e%d", n)
			checked++
		}
	}
	require.Equal(r.t, manyKeys, checked)
}

func (r *rig) drainHashedOver(partitions int) (log string) {
	r.t.Helper()
	r.insert(manyKeys, manyKeys)
	log = r.drainLog()
	r.requireNewestHashedOver(partitions)
	return log
}

// readTopic commits a group's offsets as a consumer does that has not fetched the last transaction's marker.
func (r *rig) readTopic(group string) {
	offsets := kadm.Offsets{}
	for _, record := range r.records() {
		offsets.AddOffset(r.name, record.Partition, record.Offset+1, -1)
	}
	require.NoError(r.t, r.admin.CommitAllOffsets(r.t.Context(), group, offsets))
	r.t.Cleanup(func() { _, _ = r.admin.DeleteGroup(context.Background(), group) })
}

func TestGrownTopic_KeysStayUntilItIsAdopted(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"lanes", "single", "rows", "log-only", "pooler"} {
		t.Run(mode, func(t *testing.T) {
			if mode != "lanes" {
				tier.Wide(t)
			}
			t.Parallel()
			r := newRig(t, onPostgres)
			switch r.ownTable(); mode {
			case "single", "rows":
				r.useClaim(mode)
			case "log-only":
				r.useLogOnly()
				r.set("relay.snapshot", "initial")
			}
			r.drainHashedOver(3)
			r.readTopic(r.name)
			r.growTopic(8)
			r.drainHashedOver(3)
			r.ok("verify")
			if mode == "pooler" { // Its sessions cannot hold the lock that keeps relays out.
				r.usePooler()
				r.ok("topics", "adopt", r.name, "--dry-run")
				return
			}
			require.Contains(t, r.finds("kafka.new-partitions"), "topics adopt "+r.name)

			require.Contains(t, r.refusal(2, "topics", "adopt", r.name), "group "+r.name+" has not read to the end")
			r.readTopic(r.name)
			require.Contains(t, r.ok("topics", "adopt", r.name, "--dry-run"), "over 8 partitions instead of 3")
			require.Contains(t, r.refusal(0, "topics", "adopt", r.name), "a new, rewound or restored one")
			require.Contains(t, r.ok("topics", "adopt", r.name), "nothing to adopt")
			require.Equal(t, "adopt-partitions", r.auditEntries()[0].Action)
			require.NotContains(t, r.drainHashedOver(8), "topics adopt")
		})
	}
}

func TestGrownTopic_KeysStayThroughATakeover(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	write := func(n int) {
		r.insert(n, manyKeys)
		r.awaitCount("status <> 'SENT'", 0)
	}
	first := r.start("run")
	first.awaitMetric("outbox_lanes_owned 16")
	standby := r.start("run")
	standby.awaitMetric("outbox_grown_topics 0")
	write(5_000)
	r.growTopic(8)
	write(5_000)
	require.Zero(t, first.stop())
	write(5_000)
	require.Len(t, r.partitionsByKey(r.name), manyKeys)
	standby.awaitLog("its keys stay in the first 3")
	standby.awaitMetric("outbox_grown_topics 1")
	require.Contains(t, r.refusal(5, "topics", "adopt", r.name, "--yes"), "stop all relays")

	require.Zero(t, standby.stop())
	r.start("run").awaitMetric("outbox_grown_topics 1") // It publishes nothing.
}

func TestGrownTopic_IsRememberedThroughRepairs(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.drainHashedOver(3)
	r.growTopic(8)
	r.expireOffsets()
	r.drainHashedOver(3)
	for _, lanes := range []string{"20", "2"} {
		r.set("relay.lanes", lanes)
		r.ok("lanes", "reset", "--yes")
		r.drainHashedOver(3)
	}
	require.Contains(t, r.refusal(2, "topics", "adopt", r.name), "no consumer group is visible")
	var result map[string]any
	require.NoError(t, json.Unmarshal([]byte(r.ok("topics", "adopt", r.name, "--yes", "-o", "json")), &result))
	require.Equal(t, map[string]any{"topic": r.name, "partitions": 8.0, "previous_partitions": 3.0, "groups": []any{}, "dry_run": false}, result)
	r.drainHashedOver(8)
	require.Contains(t, r.refusal(4, "topics", "adopt", r.name+"-typo"), "does not exist")
}

func TestGrownTopic_UnusedOrRecreatedOneNeedsNoAdoption(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.drainLog()
	r.growTopic(5)
	require.Contains(t, r.ok("topics", "adopt", r.name), "no record of publishing")
	r.drainHashedOver(5)
	for _, partitions := range []int{2, 8} {
		_, err := r.admin.DeleteTopic(t.Context(), r.name)
		require.NoError(t, err)
		r.await("the topic to be gone", func() bool {
			topics, err := kadm.NewClient(r.kafkaClient()).ListTopics(t.Context())
			return err == nil && !topics.Has(r.name)
		})
		r.createTopic(r.name, int32(partitions), nil)
		require.NotContains(t, r.drainHashedOver(partitions), "topics adopt")
	}
}

func TestGrownTopic_RoutesMayUseItsNewPartitions(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.drainHashedOver(3)
	r.growTopic(8)
	r.set("routes", "[{topic: "+r.name+", partition: 7}]")
	r.insert(1, 1)
	r.drainLog()
	require.Equal(t, 1, r.count("kafka_partition = 7"))
}

func TestGrownTopic_SharesItsControlTopicWithTheLastRelease(t *testing.T) {
	tier.Wide(t)
	withLastRelease(t, func(t *testing.T, rel *release) {
		rel.on(t, []string{onPostgres}, onPostgres, func(t *testing.T, r *rig) {
			r.ownTable()
			r.set("protect.rules", "[{event_type: OrderCreated, mask: n}]")
			r.drainHashedOver(3)
			r.release = nil
			r.drainLog() // It publishes nothing, and learns of the topic from the table.
			r.growTopic(5)
			r.drainHashedOver(3)

			r.release = rel
			r.expireOffsets() // So it reads every fact.
			r.drainHashedOver(5)
			r.release = nil
			require.Contains(t, r.drainHashedOver(5), "as the relay of an earlier release would have")

			r.set("relay.min_active", "2")
			newer := r.start("run")
			r.release = rel
			older := r.start("run")
			older.awaitMetric("outbox_lanes_owned 1")
			for _, relay := range []*process{newer, older} {
				r.insert(manyKeys, manyKeys)
				r.awaitCount("status <> 'SENT'", 0)
				r.requireNewestHashedOver(5)
				require.Zero(t, relay.stop())
			}
			r.ok("lanes", "reset", "--yes")
			r.release = nil
			r.ok("verify")
		})
	})
}

func TestGrownTopic_KeysStayIfNoRowShowsThatTheLastReleaseUsedIt(t *testing.T) {
	tier.Wide(t)
	withLastRelease(t, func(t *testing.T, rel *release) {
		rel.on(t, []string{onSQLite}, onSQLite, func(t *testing.T, r *rig) {
			r.ownTable()
			r.name += "-Order"
			r.createTopic(r.name, 3, nil)
			r.set("topic", strings.TrimSuffix(r.name, "Order")+"${aggregate_type}")
			r.set("relay.after_send", "delete")
			r.drainHashedOver(3)
			r.release = nil
			r.drainLog()
			r.growTopic(8)
			r.finds("") // For all that it knows, the topic is another outbox's.
			r.drainHashedOver(3)
			r.finds("kafka.new-partitions")
			r.name = strings.TrimSuffix(r.name, "-Order")
		})
	})
}

func TestGrownTopic_RelaysCopyIsNotReplayedIntoAnotherPartition(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.drainHashedOver(3)
	dead := r.name + "-dead"
	r.createTopic(dead, 1, nil)
	r.set("relay.retry.dead_letter_topic", dead)
	r.limitRecords("1000")
	r.insertPaid("large", "k", `"`+strings.Repeat("x", 2000)+`"`)
	r.drainLog()
	r.limitRecords("1000000")
	r.ok("deadletters", "replay", "--topic", dead, "--all", "--to-origin", "--dry-run")
	r.growTopic(8)
	stdout, stderr, _ := r.run("deadletters", "replay", "--topic", dead, "--all", "--to-origin", "--yes")
	require.Contains(t, stdout+stderr, "would move its key")
	require.Len(t, r.records(), manyKeys)
}

func TestFacts_NeedOnlyTheACLsOfTheManual(t *testing.T) {
	t.Parallel()
	broker := startACLBroker(t)
	broker.run(t, "lanes", func(t *testing.T, r *rig, _ kafkaUser) {
		r.drainHashedOver(3)
		r.growTopic(8)
		r.drainHashedOver(3)
		r.readTopic(r.name)
		require.Contains(t, r.refusal(2, "topics", "adopt", r.name), "no consumer group is visible")
		r.ok("topics", "adopt", r.name, "--yes")
		r.drainHashedOver(8)
	})
	broker.run(t, "no control topic", func(t *testing.T, r *rig, user kafkaUser) {
		user.allow("control topic", false)
		r.useClaim("single")
		r.set("protect.rules", "[{event_type: OrderCreated, mask: n}]")
		require.Contains(t, r.drainHashedOver(3), "will not be recognized")
		r.ok("verify", "--set", "kafka.security.protocol=PLAINTEXT", "--set", "kafka.bootstrap.servers="+r.brokers)
	})
}
