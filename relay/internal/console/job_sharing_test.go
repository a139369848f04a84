package console

import (
	"net"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/config"
)

// sharedTopic is a console topic whose next lookups fail.
type sharedTopic struct{ failures atomic.Int32 }

// twoRelays returns two consoles of one outbox, which has the dead event e1.
func twoRelays(t *testing.T, failure *kerr.Error) (a, b actionFixture, topic *sharedTopic) {
	t.Parallel()
	const name = "outbox.console.postrider"
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, name))
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	address := cluster.ListenAddrs()[0]
	host, portText, _ := net.SplitHostPort(address)
	port, err := strconv.ParseInt(portText, 10, 32)
	require.NoError(t, err)
	topic = new(sharedTopic)
	cluster.ControlKey(int16(kmsg.Metadata), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		if len(r.(*kmsg.MetadataRequest).Topics) == 0 || topic.failures.Add(-1) < 0 {
			return nil, nil, false
		}
		resp := r.ResponseKind().(*kmsg.MetadataResponse)
		resp.Brokers = []kmsg.MetadataResponseBroker{{Host: host, Port: int32(port)}}
		resp.Topics = []kmsg.MetadataResponseTopic{{Topic: new(name), ErrorCode: failure.Code}}
		return resp, nil, true
	})
	share := func(o *Options) {
		o.Shared, o.Config.Kafka = true, config.Properties{"bootstrap.servers": config.NewSecret(address)}
	}
	a = actionFixture{newFixture(t, share)}
	b = actionFixture{newFixture(t, share, func(o *Options) { o.Backend = a.server.Backend })}
	t.Cleanup(a.server.Close)
	t.Cleanup(b.server.Close)
	a.insert("e1", columns{"status": "DEAD"})
	return a, b, topic
}

func TestPreviewIsSharedThroughALeaderElection(t *testing.T) {
	a, b, topic := twoRelays(t, kerr.LeaderNotAvailable)
	topic.failures.Store(3)
	a.get("/api/v1/jobs").want(200) // a page gives up on the topic at once
	require.EqualValues(t, 1, b.finish(a.plan("retry?id=e1")).Done)
}

func TestPreviewIsFoundThroughALeaderElection(t *testing.T) {
	a, b, topic := twoRelays(t, kerr.LeaderNotAvailable)
	p := a.plan("retry?id=e1")
	topic.failures.Store(3)
	b.get("/api/v1/jobs").want(200)
	require.EqualValues(t, 1, b.finish(p).Done)
}

func TestJobIsFoundThroughALeaderElection(t *testing.T) {
	a, b, topic := twoRelays(t, kerr.LeaderNotAvailable)
	j := a.finish(a.plan("retry?id=e1"))
	topic.failures.Store(3)
	b.get("/api/v1/jobs/"+j.ID).want(200, `"state":"completed"`)
	b.get("/api/v1/jobs/unknown").want(404)
	b.confirm(plan{ID: "unknown"}).want(409, "plan_expired")
}

func TestRelayWithoutKafkaDoesNotCallAPreviewExpired(t *testing.T) {
	a, b, _ := twoRelays(t, nil)
	p := a.plan("retry?id=e1")
	b.server.jobs.peers.journal.Close()
	b.confirm(p).want(503, "not_coordinated")
	b.get("/api/v1/jobs/"+p.ID).want(503, "kafka_unavailable")

	own := b.plan("retry?id=e1")
	require.Contains(t, own.Warnings, unsharedWarning)
	require.EqualValues(t, 1, b.finish(own).Done)
}

func TestRelayThatIsDeniedTheTopicWorksAlone(t *testing.T) {
	a, _, topic := twoRelays(t, kerr.TopicAuthorizationFailed)
	topic.failures.Store(1 << 20)
	p := a.plan("retry?id=e1")
	require.NotContains(t, p.Warnings, unsharedWarning)
	require.EqualValues(t, 1, a.finish(p).Done)
	a.confirm(plan{ID: "unknown"}).want(409, "plan_expired")
	a.get("/api/v1/jobs/unknown").want(404)
}
