package console

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/payload/protect"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/schema"
)

// deadLetterFixture's outbox publishes to "orders". Group points also reads "salaries", and payroll reads only that.
type deadLetterFixture struct {
	actionFixture
	kafka  *kfake.Cluster
	client *kgo.Client
	now    time.Time
}

func newDeadLetterFixture(t *testing.T) deadLetterFixture {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders", "salaries", "points.dead", "points.replay", "payroll.dead"))
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DialTimeout(time.Minute), kgo.RequestTimeoutOverhead(time.Minute))
	require.NoError(t, err)
	t.Cleanup(client.Close)
	for group, topics := range map[string][]string{"points": {"orders", "salaries"}, "payroll": {"salaries"}, "search": {"orders"}} {
		var offsets kadm.Offsets
		for _, topic := range topics {
			offsets.AddOffset(topic, 0, 0, -1)
		}
		require.NoError(t, kadm.NewClient(client).CommitAllOffsets(t.Context(), group, offsets))
	}
	f := newFixture(t, func(o *Options) {
		loaded, err := config.Load(config.Options{Hostname: "relay-1", Environ: []string{
			"POSTRIDER_KAFKA_REQUEST_TIMEOUT_MS=120000", "POSTRIDER_KAFKA_SOCKET_CONNECTION_SETUP_TIMEOUT_MS=120000", // for a stalled machine
			"POSTRIDER_DATABASE_URL=" + o.Config.StoreURL(), "POSTRIDER_TOPIC=orders", "POSTRIDER_KAFKA_BOOTSTRAP_SERVERS=" + cluster.ListenAddrs()[0]}})
		require.NoError(t, err)
		o.Config = store.NewTarget(&loaded.Config)
		o.Config.Protect.Rules = []protect.Rule{{EventType: "*", Mask: []string{"card"}}}
	})
	t.Cleanup(f.server.jobs.close)
	_, err = schema.Layout{}.ApplyAudit(t.Context(), f.db, outbox.SQLite)
	f.must(err)
	return deadLetterFixture{actionFixture{f}, cluster, client, time.Now()}
}

func (f deadLetterFixture) write(group, origin, id, key string) {
	r := &kgo.Record{Topic: group + ".dead", Key: []byte(key), Value: []byte(`{"card":"card-secret","item":"teapot"}`), Timestamp: f.now}
	for name, value := range map[string]string{consumer.HeaderGroup: group, consumer.HeaderTopic: origin, consumer.HeaderEventID: id,
		consumer.HeaderClass: "permanent", consumer.HeaderReason: hostileText, "event_type": hostileText, "authorization": "Bearer header-secret"} {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
	}
	f.must(f.client.ProduceSync(f.t.Context(), r).FirstErr())
}

func TestDeadLettersOfOtherTopicsAreOutOfReach(t *testing.T) {
	f := newDeadLetterFixture(t)
	f.write("points", "salaries", "private", "k")
	f.write("payroll", "salaries", "private", "k")
	f.write("points", "orders", "e1", "k")
	f.get("/api/v1/consumers").want(200, `"open":{"value":1,`, `"topic_missing":true`).without("payroll", "salaries")
	f.get("/deadletters?group=points&origin=salaries").want(200, "No matching records")
	f.get("/deadletters?group=search").want(200, "search.dead does not exist")
	f.get("/deadletters?group=payroll").want(404)
	f.get("/actions/discard-letters?group=payroll").want(404)
	f.get("/actions/discard-letters?group=points&origin=salaries").want(400)
	f.get("/api/v1/actions/discard-letters?group=points&id=0:0").want(200, `"count":0`).without("private")
	for _, group := range []string{"points", "payroll"} {
		f.get("/deadletter?id=0:0&group=" + group).want(404)
		f.post("/deadletter/reveal?id=private&group="+group, nil).want(404)
	}
	for _, bad := range []string{"topic=payroll.dead", "group=payroll", "class=x", "state=x", "limit=0", "after=1:2"} {
		f.get("/deadletters?group=points&" + bad).want(400)
		f.get("/actions/replay-letters?group=points&" + bad).want(400)
	}
}

func TestDeadLetterPagesShowTextAndRevealOnlyWithAnAuditEntry(t *testing.T) {
	f := newDeadLetterFixture(t)
	f.write("points", "orders", hostileText, hostileText)
	f.write("points", "orders", "same-time", "k")
	for _, path := range []string{"/consumers", "/deadletters?group=points", "/deadletter?group=points&id=0:0", "/actions/replay-letters?group=points"} {
		f.get(path).want(200, "&lt;img").without("<img src=x", "teapot", "deadletters.")
		f.get("/api/v1"+path).want(200).without("teapot", "-secret")
	}
	first := f.get("/deadletters?group=points&limit=1&key=").without("same-time")
	f.get(first.urlIn(`rel="next" href="([^"]+)`)).want(200, "same-time").without("id=0%3A0", `rel="next"`)
	f.get("/api/v1"+first.urlIn(`href="(/actions/discard[^"]+)`)).want(200, `"count":2,`)

	const reveal = "/deadletter/reveal?group=points&id=0:1"
	f.post(reveal, nil).want(200, "teapot").without("-secret")
	f.postJSON("/api/v1"+reveal, `{"reason": "ticket 7"}`).want(200, "teapot").without("-secret")
	f.get("/api/v1/audit").want(200, `"action":"reveal"`, `"record":"0:1"`, "same-time", "ticket 7")
	f.exec("DROP TABLE outbox_audit")
	f.post(reveal, nil).want(409).without("teapot")
}

func TestDeadLetterActionsChangeOnlyWhatWasCounted(t *testing.T) {
	f := newDeadLetterFixture(t)
	f.write("points", "orders", "e1", "k")
	f.write("points", "orders", "e2", "k")
	f.write("points", "orders", "beyond-limit", "j")
	limited, all := f.plan("discard-letters?group=points&limit=1"), f.plan("discard-letters?group=points")
	require.True(t, limited.More)
	f.write("points", "orders", "late", "j")

	require.EqualValues(t, 2, f.finish(f.plan("replay-letters?group=points&id=e2")).Done, "with the earlier record of its key")
	require.Zero(t, f.finish(limited).Done)
	require.EqualValues(t, 1, f.finish(all).Done)
	f.get("/api/v1/deadletters?group=points").want(200, `"event_id":"late"`, `"total":{"value":1,`)
	f.get("/deadletter?group=points&id=e1").want(200, "Replayed", "· alice").without("/actions/")
	f.get("/api/v1/audit").want(200, "replay-letters", `["e1","e2"]`, "it's fixed")
}

func TestDeadLettersNeedKafkaButNoDatabase(t *testing.T) {
	f := newDeadLetterFixture(t)
	f.write("points", "orders", "e1", "k")
	f.down = errors.New("refused")
	f.get("/deadletter?group=points&id=e1").want(200)
	f.post("/deadletter/reveal?group=points&id=e1", nil).want(503).without("teapot")
	f.down = nil
	f.kafka.Close()
	f.get("/consumers").want(503, "Kafka unavailable")
	f.get("/failures").want(200)
}
