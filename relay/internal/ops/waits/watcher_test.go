package waits

import (
	"cmp"
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/store"
)

func init() { ops.MinTimeLimit = time.Minute }

const plain = "postrider dead-letter-topic=g.dead"

func report(age time.Duration, partition string) string {
	return fmt.Sprintf(`postrider waiting={"at":%q,"partitions":[{"partition":0%s}]}`, time.Now().Add(-age).Format(time.RFC3339), partition)
}

// scene is a group on a topic that has e0 at offset 0 and e1 at offset 2, each followed by a transaction marker.
type scene struct {
	reads, metadata   string // Without reads, it has no members.
	report            string // It replaces metadata with a current report.
	offsets           [2]int64
	age, watched      time.Duration
	deleted           int64
	denied, backdated bool
	want, declared    string // The second is for a declared group, if that differs.
}

func (c scene) start(t *testing.T) *kgo.Client {
	ctx := t.Context()
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders", "other"))
	require.NoError(t, err)
	t.Cleanup(broker.Close)
	connect := func(options ...kgo.Opt) *kgo.Client {
		client, err := kgo.NewClient(append(options, kgo.SeedBrokers(broker.ListenAddrs()...), kgo.DisableClientMetrics())...)
		require.NoError(t, err)
		t.Cleanup(client.Close)
		return client
	}
	client := connect(kgo.TransactionalID("relay"))
	require.NoError(t, kadm.NewClient(client).CommitAllOffsets(ctx, "g", kadm.OffsetsFromRecords(kgo.Record{Topic: "orders"})))
	if c.reads != "" {
		joined, done := context.WithCancel(ctx)
		defer done()
		connect(kgo.ConsumerGroup("g"), kgo.ConsumeTopics(c.reads), kgo.DisableAutoCommit(),
			kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { done() })).PauseFetchTopics(c.reads)
		<-joined.Done()
	}
	for _, id := range []string{"e0", `"e1"`} {
		require.NoError(t, client.BeginTransaction())
		require.NoError(t, client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Key: []byte("k"), Timestamp: time.Now().Add(-c.age),
			Headers: []kgo.RecordHeader{{Key: "event_id", Value: []byte(id)}}}).FirstErr())
		require.NoError(t, client.EndTransaction(ctx, kgo.TryCommit))
	}
	_, err = kadm.NewClient(client).DeleteRecords(ctx, kadm.OffsetsFromRecords(kgo.Record{Topic: "orders", Offset: c.deleted - 1}))
	require.NoError(t, err)
	broker.ControlKey(kmsg.Fetch.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		broker.KeepControl()
		response := r.ResponseKind().(*kmsg.FetchResponse)
		response.Topics = []kmsg.FetchResponseTopic{{Partitions: []kmsg.FetchResponseTopicPartition{{ErrorCode: kerr.TopicAuthorizationFailed.Code}}}}
		return response, nil, c.denied
	})
	return client
}

func TestSurvey_TellsAWaitFromOrdinaryLag(t *testing.T) {
	t.Parallel()
	const hour, failing = time.Hour, `,"keys":1,"events":[{"offset":2,"id":"e1","kind":"retriable"}]`
	const paused = `,"paused_at":"2020-01-01T00:00:00Z"`
	at := func(offset int64) [2]int64 { return [2]int64{offset, offset} }
	for name, c := range map[string]scene{
		"stuck before a marker and an old record": {reads: "orders", offsets: at(1), age: hour, want: "stalled e1 k", declared: "stalled e1 k problem finding 1h0m0s"},
		"a burst":                                            {reads: "orders", age: 2 * time.Minute, want: "stalled e0 k", declared: "stalled e0 k 2m0s"},
		"an old record.timestamp":                            {reads: "orders", backdated: true, age: hour, want: "stalled e0 k"},
		"stuck at an old record.timestamp":                   {reads: "orders", backdated: true, age: hour, watched: 6 * time.Minute, want: "stalled e0 k", declared: "stalled e0 k problem finding 6m0s"},
		"creeping through old record.timestamps":             {reads: "orders", backdated: true, offsets: [2]int64{0, 1}, age: hour, watched: 6 * time.Minute, want: "stalled e1 k", declared: "stalled e1 k problem finding 6m0s"},
		"an old failure":                                     {reads: "orders", report: failing, age: hour, want: "retriable e1 k problem finding", declared: "retriable e1 k problem finding 1h0m0s"},
		"an old RetryAfter":                                  {reads: "orders", report: `,"events":[{"kind":"retry-after"}]`, age: hour, want: "retry-after e0 k"},
		"a short backlog that is being worked through":       {reads: "orders", report: " ", age: time.Minute, declared: " 1m0s"},
		"only a marker is left":                              {reads: "orders", offsets: at(3), age: hour, watched: hour},
		"only a marker has expired":                          {reads: "orders", offsets: at(3), age: hour, deleted: 4},
		"catching up":                                        {reads: "orders", offsets: [2]int64{0, 1}, age: hour, want: "stalled e1 k", declared: "stalled e1 k problem finding 1h0m0s"},
		"between two commits":                                {reads: "orders", age: 10 * time.Second},
		"stuck at a record from the future":                  {reads: "orders", age: -hour, watched: 6 * time.Minute, want: "stalled e0 k", declared: "stalled e0 k problem finding 6m0s"},
		"no longer subscribed":                               {reads: "other", declared: " unchecked", metadata: plain, age: hour},
		"no longer subscribed, and expired":                  {reads: "other", declared: " unchecked", metadata: plain, deleted: 2},
		"an abandoned group":                                 {age: hour, want: "no-members e0 k", declared: "no-members e0 k problem 1h0m0s"},
		"our consumer has stopped":                           {metadata: plain, age: hour, want: "no-members e0 k", declared: "no-members e0 k problem 1h0m0s"},
		"our consumer has stopped for half of the retention": {metadata: plain, age: 96 * hour, want: "no-members e0 k problem finding expiring", declared: "no-members e0 k problem finding expiring 96h0m0s"},
		"our consumer is restarting":                         {metadata: plain},
		"our consumer's offset has expired":                  {metadata: plain, deleted: 2, want: "offset-lost   problem finding expiring"},
		"our consumer had read what has expired":             {metadata: plain, offsets: at(4), deleted: 4},
		"a report":                                           {reads: "orders", report: failing, want: "retriable e1 k problem finding"},
		"a report, without Read":                             {reads: "orders", report: failing, denied: true, want: "retriable e1  problem finding", declared: "retriable e1  problem finding unchecked"},
		"a marker, without Read":                             {reads: "orders", offsets: at(3), denied: true, watched: hour, declared: " unchecked"},
		"a report whose record has expired":                  {reads: "orders", report: failing, deleted: 4, want: "retriable e1  problem finding expiring"},
		"a report that the offset has passed":                {reads: "orders", report: failing, offsets: at(4)},
		"a stale report":                                     {reads: "orders", metadata: report(2*time.Minute, failing)},
		"a report of a crashed consumer":                     {report: paused},
		"a backlog that is being worked through":             {reads: "orders", report: " ", age: hour, declared: "stalled e0 k problem finding 1h0m0s"},
		"a short RetryAfter":                                 {reads: "orders", report: `,"events":[{"kind":"retry-after"}]`, want: "retry-after e0 k"},
		"a long RetryAfter":                                  {reads: "orders", report: `,"events":[{"kind":"retry-after","overdue":true}]`, want: "retry-after e0 k problem finding"},
		"a pause":                                            {reads: "orders", report: paused, age: 72 * hour, want: "paused e0 k"},
		"a pause beyond half of the retention":               {reads: "orders", report: paused, age: 96 * hour, want: "paused e0 k problem finding expiring"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			client := c.start(t)
			if c.report != "" {
				c.metadata = report(0, c.report)
			}
			require.Equal(t, c.want, c.look(t, client))
			require.Equal(t, cmp.Or(c.declared, c.want), c.look(t, client, "g"), "declared")
		})
	}
}

// look surveys the group at each of its offsets, and describes the last result.
func (c scene) look(t *testing.T, client *kgo.Client, declared ...string) (got string) {
	cfg := config.Default()
	if cfg.Consumers.Groups = declared; c.backdated {
		cfg.Record.Timestamp = "created_at"
	}
	watcher := NewWatcher(store.NewTarget(&cfg))
	var s *survey
	for i, ago := range []time.Duration{c.watched, 0} {
		offsets := kadm.OffsetResponses{"orders": {0: {Offset: kadm.Offset{Topic: "orders", At: c.offsets[i], Metadata: c.metadata}}}}
		topics := []string{"orders"}
		s = watcher.survey(t.Context(), client, []ops.ConsumerGroup{{Name: "g", Topics: topics, Offsets: offsets}}, ops.Topics{Known: topics}, time.Now().Add(-ago))
		require.NoError(t, s.err)
	}
	add := func(applies bool, word string) {
		if applies {
			got += " " + word
		}
	}
	for _, w := range s.waits {
		got += w.Kind + " " + w.EventID + " " + w.Key
		add(w.Problem, "problem")
		add(w.Finding, "finding")
		add(w.Expiring, "expiring")
	}
	for _, d := range s.declared {
		delay := time.Duration(d.Delays["orders"]/60) * time.Minute
		add(delay > 0, delay.String())
		add(d.Unchecked != "", "unchecked")
	}
	return got
}

func TestUnreadTimesStayFewThroughALongOutage(t *testing.T) {
	var u unreadTimes
	var b backlog
	start := time.Now()
	for i := range int64(50_000) {
		b = u.see(Wait{}, i+1, start.Add(time.Duration(i)*time.Minute))
	}
	require.Less(t, len(b.ends), 300)
	require.Equal(t, start, b.firstSeen(0))
	require.InEpsilon(t, 20_000, b.firstSeen(20_000).Sub(start).Minutes(), 0.06)
}
