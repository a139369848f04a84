package broker

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

const firstSegment = "partitions/t-0/0.dat"

type running struct {
	*Broker
	t            *testing.T
	dir, address string
}

func try(t *testing.T, dir string) (*running, error) {
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	b, err := Start(t.Context(), dir, listener, func(string, string) {})
	if err == nil {
		t.Cleanup(b.Close)
	}
	return &running{b, t, dir, listener.Addr().String()}, err
}

func start(t *testing.T, dir string) *running {
	r, err := try(t, dir)
	require.NoError(t, err)
	return r
}

func (r *running) client(options ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(options, kgo.SeedBrokers(r.address), kgo.AllowAutoTopicCreation(), kgo.DisableClientMetrics(),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	require.NoError(r.t, err)
	r.t.Cleanup(c.Close)
	return c
}

// killed returns the files as a kill would leave them now.
func (r *running) killed() string {
	dir := r.t.TempDir()
	r.undo.mu.Lock() // No request begins meanwhile.
	defer r.undo.mu.Unlock()
	require.NoError(r.t, os.CopyFS(dir, os.DirFS(r.dir)))
	return dir
}

// begin writes a number to two partitions and to a group's offset, always under the same transactional id.
func (r *running) begin(n int64) (commit func()) {
	ctx, c := r.t.Context(), r.client(kgo.TransactionalID("id"))
	require.NoError(r.t, c.BeginTransaction())
	for partition := range int32(2) {
		require.NoError(r.t, c.ProduceSync(ctx, &kgo.Record{Topic: "t", Partition: partition, Value: fmt.Append(nil, n)}).FirstErr())
	}
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group = "id", "g"
	req.ProducerID, req.ProducerEpoch, _ = c.ProducerID(ctx)
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", TopicID: r.cluster.TopicInfo("t").TopicID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: n}}}}
	resp, err := req.RequestWith(ctx, c)
	require.NoError(r.t, err)
	require.Zero(r.t, resp.Topics[0].Partitions[0].ErrorCode)
	return func() { require.NoError(r.t, c.EndTransaction(ctx, kgo.TryCommit)) }
}

// requireCommitted takes the numbers of the transactions that a consumer must see.
func (r *running) requireCommitted(want string, options ...kgo.Opt) {
	r.t.Helper()
	ctx, cancel := context.WithTimeout(r.t.Context(), time.Minute)
	defer cancel()
	c := r.client(append(options, kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())...)
	ends, err := kadm.NewClient(c).ListEndOffsets(ctx, "t")
	require.NoError(r.t, err)
	var got [2]string
	for next := [2]int64{}; next != [2]int64{ends["t"][0].Offset, ends["t"][1].Offset}; {
		fetches := c.PollFetches(ctx)
		require.NoError(r.t, fetches.Err())
		for record := range fetches.RecordsAll() {
			if next[record.Partition] = record.Offset + 1; !record.Attrs.IsControl() {
				got[record.Partition] += string(record.Value)
			}
		}
	}
	require.Equal(r.t, [2]string{want, want}, got)
	offsets, err := kadm.NewClient(c).FetchOffsets(ctx, "g")
	require.NoError(r.t, err)
	require.Equal(r.t, want[len(want)-1:], fmt.Sprint(offsets["t"][0].At))
}

func TestKill_CommitsAllOfATransactionOrNone(t *testing.T) {
	t.Parallel()
	r := start(t, t.TempDir())
	r.begin(1)()
	r.begin(2)()
	committed := r.killed()
	var before map[string]int64
	text, err := os.ReadFile(filepath.Join(committed, undoFile))
	require.NoError(t, err)
	require.NoError(t, json.Unmarshal(text, &before))

	// A commit appends to these files in this order.
	writes := []string{firstSegment, "partitions/t-0/0.idx", "partitions/t-1/0.dat", "partitions/t-1/0.idx", groupsLog, producerLog}
	for done := range len(writes) + 1 {
		for _, torn := range []int64{0, 13} {
			t.Run(fmt.Sprintf("%d writes and %d bytes", done, torn), func(t *testing.T) {
				t.Parallel()
				dir, want, extra := t.TempDir(), "12", torn
				require.NoError(t, os.CopyFS(dir, os.DirFS(committed)))
				for _, name := range writes[done:] {
					require.NoError(t, os.Truncate(filepath.Join(dir, name), before[name]+extra))
					want, extra = "1", 0
				}
				next := start(t, dir)
				next.requireCommitted(want)
				next.begin(3)()
				next.requireCommitted(want + "3")
				start(t, next.killed()).requireCommitted(want + "3")
			})
		}
	}
}

func TestKill_AbortsAnOpenTransactionForGood(t *testing.T) {
	t.Parallel()
	for name, leave := range map[string]func(r *running) string{
		"with its records written": (*running).killed,
		"after a clean restart": func(r *running) string {
			r.Close()
			return start(r.t, r.dir).killed()
		},
		"before an index entry": func(r *running) string {
			dir := r.killed()
			require.NoError(r.t, os.Truncate(filepath.Join(dir, "partitions/t-1/0.idx"), 2*indexEntry))
			return dir
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := start(t, t.TempDir())
			r.begin(1)()
			r.begin(2)
			r = start(t, leave(r))
			r.begin(3)()
			r.requireCommitted("13")
			start(t, r.killed()).requireCommitted("13")
		})
	}
}

func TestFetch_HidesAbortedRecordsAlsoInAFullResponse(t *testing.T) {
	t.Parallel()
	r := start(t, t.TempDir())
	r.begin(1)
	r = start(t, r.killed())
	r.begin(2)()
	r.requireCommitted("2", kgo.FetchMaxBytes(200))
}

func TestKill_KeepsWhatFollowsARefusedCommit(t *testing.T) {
	t.Parallel()
	r := start(t, t.TempDir())
	r.begin(1)()
	c := r.client(kgo.DisableIdempotentWrite())
	for range 2*requestsPerHook + 1 { // The hook is replaced meanwhile.
		require.NoError(t, c.Ping(t.Context()))
	}
	resp, err := (&kmsg.EndTxnRequest{TransactionalID: "unknown", Commit: true}).RequestWith(t.Context(), c)
	require.NoError(t, err)
	require.NotZero(t, resp.ErrorCode)
	require.NoError(t, c.ProduceSync(t.Context(), &kgo.Record{Topic: "plain"}).FirstErr())
	require.EqualValues(t, 1, start(t, r.killed()).cluster.PartitionInfo("plain", 0).HighWatermark)
}

func TestTopics_SayThatTheyKeepTheirRecords(t *testing.T) {
	t.Parallel()
	c := start(t, t.TempDir()).client()
	require.NoError(t, c.ProduceSync(t.Context(), &kgo.Record{Topic: "used"}).FirstErr())
	for name, configs := range map[string]map[string]*string{"created": nil, "limited": {retention: new("3600000")}} {
		_, err := kadm.NewClient(c).CreateTopic(t.Context(), 1, 1, configs, name)
		require.NoError(t, err)
	}
	described, err := kadm.NewClient(c).DescribeTopicConfigs(t.Context(), "used", "created", "limited")
	require.NoError(t, err)
	got := map[string]string{}
	for _, topic := range described {
		for _, setting := range topic.Configs {
			if setting.Key == retention {
				got[topic.Name] += setting.MaybeValue()
			}
		}
	}
	require.Equal(t, map[string]string{"used": "-1", "created": "-1", "limited": "3600000"}, got)
}

func TestStart_RefusesDamageAndLeavesIt(t *testing.T) {
	t.Parallel()
	r := start(t, t.TempDir())
	r.begin(1)()
	r.begin(2)()
	r.Close()
	for _, name := range []string{firstSegment, groupsLog, producerLog, "topics.json", "meta.json"} {
		for how, damage := range map[string]func([]byte) []byte{
			"overwritten": func([]byte) []byte { return []byte("something else entirely") },
			"one byte":    func(data []byte) []byte { data[len(data)-1]++; return data },
			"missing":     nil,
		} {
			t.Run(name+" "+how, func(t *testing.T) {
				dir := t.TempDir()
				require.NoError(t, os.CopyFS(dir, os.DirFS(r.dir)))
				path := filepath.Join(dir, name)
				data, err := os.ReadFile(path)
				require.NoError(t, err)
				if damage == nil {
					data, err = nil, os.Remove(path)
				} else {
					data = damage(data)
					err = os.WriteFile(path, data, 0o600)
				}
				require.NoError(t, err)
				_, err = try(t, dir)
				require.ErrorContains(t, err, filepath.Base(name))
				after, _ := os.ReadFile(path)
				require.Equal(t, data, after)
			})
		}
	}
}

func FuzzTrimmingKeepsAValidPrefix(f *testing.F) {
	f.Add((&kmsg.RecordBatch{Length: 49, Magic: 2}).AppendTo(nil), uint8(1))
	f.Add(make([]byte, 70), uint8(1))
	f.Fuzz(func(t *testing.T, data []byte, indexed uint8) {
		batches := func(data []byte) (int, bool) { return completeBatches(data, int(indexed), openTransactions{}) }
		for _, complete := range []func([]byte) (int, bool){completeEntries, batches} {
			if size, ok := complete(data); ok {
				again, ok := complete(data[:size])
				require.True(t, ok)
				require.Equal(t, size, again)
			}
		}
	})
}

// After a restart, Java's consumer may fetch by name until it has the topics' ids again. It drops records that come without an id.
func TestBroker_ServesAConsumerThatChangesFromNamesToIDs(t *testing.T) {
	t.Parallel()
	r := start(t, t.TempDir())
	r.begin(1)()
	id, byName := r.cluster.TopicInfo("t").TopicID, kversion.Stable()
	byName.SetMaxKeyVersion(int16(kmsg.Fetch), 12)
	req, partition := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	partition.PartitionMaxBytes, req.SessionEpoch = 1<<20, 0
	req.Topics = []kmsg.FetchRequestTopic{{Topic: "t", TopicID: id, Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	resp, err := req.RequestWith(t.Context(), r.client(kgo.MaxVersions(byName)))
	require.NoError(t, err)
	if resp.SessionID != 0 { // In a session, a client leaves out the partitions whose offsets are unchanged.
		req.SessionID, req.SessionEpoch, req.Topics = resp.SessionID, 1, nil
	}

	resp, err = req.RequestWith(t.Context(), r.client())
	require.NoError(t, err)
	require.Len(t, resp.Topics, 1)
	require.Equal(t, id, resp.Topics[0].TopicID)
	require.NotEmpty(t, resp.Topics[0].Partitions[0].RecordBatches)
}
