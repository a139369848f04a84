package e2e

import (
	"encoding/hex"
	"fmt"
	"maps"
	"math/rand/v2"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

var publishingModes = map[string]map[string]string{
	"default":       {},
	"at-least-once": {"relay.delivery": "at-least-once"},
	"claimed rows":  {"relay.claim": "rows"},
	"tailing":       {"relay.source": "tail"},
	"log-only":      {"relay.source": "tail", "relay.after_send": "leave", "relay.snapshot": "initial"},
}

// partitionsByKey fails if a key is on more than one partition.
func (r *rig) partitionsByKey(topic string) map[string]int32 {
	partitions := map[string]int32{}
	for _, record := range r.recordsIn(topic) {
		if earlier, seen := partitions[string(record.Key)]; seen {
			require.Equal(r.t, earlier, record.Partition, "key %q has moved", record.Key)
		}
		partitions[string(record.Key)] = record.Partition
	}
	return partitions
}

// pythonWithLibrdkafka installs what the programs in testdata/takeover need, and returns their interpreter.
func pythonWithLibrdkafka(t *testing.T) string {
	venv := t.TempDir()
	needRuntime(t, "python3 with its venv module", exec.Command("python3", "-m", "venv", venv).Run())
	require.NoError(t, script(`"$1/bin/pip" install -q --no-compile -c examples/sqlalchemy/requirements.txt confluent-kafka psycopg psycopg-binary`, venv))
	return filepath.Join(venv, "bin/python")
}

// variedKeys returns distinct numbers, UUIDs, text and binary keys.
func variedKeys(n int) []string {
	random, keys := rand.New(rand.NewPCG(1, 1)), map[string]bool{}
	for i := 0; len(keys) < n; i++ {
		raw := make([]byte, 16+random.IntN(200))
		for j := range raw {
			raw[j] = byte(random.Uint32())
		}
		uuid := fmt.Sprintf("%x-%x-%x-%x-%x", raw[:4], raw[4:6], raw[6:8], raw[8:10], raw[10:16])
		keys[[]string{fmt.Sprint(i), uuid, fmt.Sprint("订单 é-", i), string(raw), string(raw[:1+i%7])}[i%5]] = true
	}
	return slices.Sorted(maps.Keys(keys))
}

func TestPartitioner_PlacesKeysAsTheRealClientsDo(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	counts, keys := []int32{1, 2, 3, 7, 12, 50}, variedKeys(5000)
	var hexKeys []string
	for _, key := range keys {
		hexKeys = append(hexKeys, hex.EncodeToString([]byte(key)))
	}
	createTopics := func(r *rig) (topics []string) {
		for _, count := range counts {
			topics = append(topics, fmt.Sprint(r.name, "_", count))
			r.createTopic(topics[len(topics)-1], count, nil)
		}
		return topics
	}
	for name, client := range map[string][]string{
		"crc32": {pythonWithLibrdkafka(t), "testdata/takeover/produce.py"},
		"fnv1a": {"env", "GOWORK=off", "go", "run", "-C", "../clients/testdata/go", "./produce"},
	} {
		peer := newRig(t, onSQLite)
		theirs := createTopics(peer)
		peer.saveFile("keys", strings.Join(hexKeys, "\n"))
		args := slices.Concat(client[1:], []string{peer.brokers, filepath.Join(peer.dir, "keys")}, theirs)
		out, err := exec.CommandContext(t.Context(), client[0], args...).CombinedOutput()
		require.NoError(t, err, "%s", out)

		for mode, settings := range publishingModes {
			t.Run(name+"/"+mode, func(t *testing.T) {
				r := newRig(t, onPostgres)
				r.dropSlotsAtEnd()
				r.set("record.partitioner", name)
				for key, value := range settings {
					r.set(key, value)
				}
				r.ownTable()
				ours := createTopics(r)
				r.exec("ALTER TABLE outbox_events ADD binary_key bytea")
				r.set("outbox.columns.message_key", "binary_key")
				r.exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, topic, binary_key)
					SELECT gen_random_uuid(), 'Order', '', 'Paid', '{}', topic, decode(key, 'hex') FROM unnest($1::text[]) topic, unnest($2::text[]) key`,
					ours, hexKeys)
				r.ok("run", "--until-drained")
				for i := range counts {
					want := peer.partitionsByKey(theirs[i])
					require.Equal(t, len(keys), len(want))
					require.True(t, maps.Equal(want, r.partitionsByKey(ours[i])), "with %d partitions", counts[i])
				}
			})
		}
	}
}

func TestPartitioner_AppliesToBothSinksAndToTheChecks(t *testing.T) {
	t.Parallel()
	// The real clients chose these among three partitions. The empty key follows each hash's initial value.
	for _, c := range []struct {
		name, delivery string
		want           map[string]int32
	}{
		{"crc32", "exactly-once", map[string]int32{"k0": 0, "k1": 1, "k2": 0, "k3": 2, "k4": 2, "k5": 1, "": 0}},
		{"fnv1a", "at-least-once", map[string]int32{"k0": 0, "k1": 1, "k2": 1, "k3": 2, "k4": 1, "k5": 2, "": 0}},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onSQLite)
			r.set("record.partitioner", c.name)
			r.set("relay.delivery", c.delivery)
			r.ownTable()
			r.insert(70, 7)
			r.exec("UPDATE outbox_events SET message_key = '' WHERE aggregate_id = 'k6'")
			r.ok("run", "--until-drained")
			require.Equal(t, c.want, r.partitionsByKey(r.name))

			require.Contains(t, r.ok("compare"), "70 identical")
			out, _, _ := r.run("compare", "--set", "record.partitioner=murmur2")
			require.Regexp(t, "differs in +partition", out)

			// Without a receipt, the checks have only the key to go by.
			r.exec("UPDATE outbox_events SET kafka_partition = NULL, kafka_offset = NULL")
			require.Contains(t, r.ok("verify"), "70 checked, 0 missing")
			for _, id := range []string{"e1", "e2", "e3"} {
				require.Equal(t, "identical", r.traceOf(id).Record.State)
			}
		})
	}
}
