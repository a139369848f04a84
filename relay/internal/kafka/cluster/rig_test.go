package cluster_test

import (
	"cmp"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/tests/clustertest"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestMain(m *testing.M) { kafkatest.Main(m) }

// open returns a sink that is closed with the test.
func open(t testing.TB, cfg *cluster.Access, o conn.Options) *cluster.Flow {
	t.Helper()
	o.ResponseTimeout = cmp.Or(o.ResponseTimeout, kafkatest.ResponseTimeout)
	return clustertest.Flow(t, cfg, o, nil)
}

// lookUp fills the sink's cache, so that a short ResponseTimeout does not bound the first lookup.
func lookUp(t testing.TB, s *cluster.Flow, names ...string) {
	t.Helper()
	for _, f := range s.Topics.Check(t.Context(), names) {
		require.NotEqual(t, diagnosis.Fault, f.Severity, "%s", f)
	}
}

// openTx returns the relay's first flow. more holds pairs of property and value.
func openTx(t testing.TB, seed string, g *running, o conn.Options, more ...string) *cluster.Flow {
	t.Helper()
	o.ResponseTimeout = cmp.Or(o.ResponseTimeout, kafkatest.ResponseTimeout)
	return clustertest.Flow(t, clustertest.Access(t, kafkatest.Properties(seed, more...)), o, g.Group)
}

type openSink func(t *testing.T, seed string) event.Writer

// eachDelivery runs f in parallel with both kinds of sink.
func eachDelivery(t *testing.T, f func(t *testing.T, open openSink)) {
	t.Run("at-least-once", func(t *testing.T) {
		t.Parallel()
		f(t, func(t *testing.T, seed string) event.Writer {
			return open(t, clustertest.Access(t, kafkatest.Properties(seed)), conn.Options{})
		})
	})
	t.Run("exactly-once", func(t *testing.T) {
		t.Parallel()
		f(t, func(t *testing.T, seed string) event.Writer {
			return kafkatest.Marking{Writer: openTx(t, seed, newLanes(t, seed, 3), conn.Options{})}
		})
	})
}

// running is a Group whose Run has been called.
type running struct {
	*cluster.Group
	*kafkatest.Member
}

func (r *running) owns(lane int32) bool { return r.Ownership.Owns(lane) }

func startGroup(t testing.TB, seed string, o control.Options, k *kafkatest.Keeper, opts conn.Options, more ...string) *running {
	t.Helper()
	o.Relay = cmp.Or(o.Relay, k.Name)
	g := clustertest.Group(t, clustertest.Access(t, kafkatest.Properties(seed, more...)), opts, o, nil)
	return &running{g, kafkatest.Join(t, g.Run, k)}
}

func startIn(t testing.TB, p kafkatest.GroupEnv, o control.Options, k *kafkatest.Keeper, opts conn.Options, more ...string) *running {
	t.Helper()
	o.SessionTimeout = p.Session
	return startGroup(t, p.Seed, o, k, opts, slices.Concat(p.Props, more)...)
}

// newLanes returns the only relay of a new outbox, once it owns all n lanes.
func newLanes(t testing.TB, seed string, n int32) *running {
	t.Helper()
	all := kafkatest.NewOwners()
	o := control.Options{Outbox: kafkatest.UniqueName("group"), Table: "t", Lanes: n, Flows: 1, SessionTimeout: 30 * time.Second}
	r := startGroup(t, seed, o, kafkatest.NewKeeper(t, all, "a"), conn.Options{})
	require.NoError(t, r.RefusedOr(t, func() bool { return all.Count("a") == int(n) && r.Settled() }))
	return r
}

// refusal starts a relay that must be refused.
func refusal(t *testing.T, cfg *cluster.Access, o control.Options) *diagnosis.Diagnosis {
	t.Helper()
	g := clustertest.Group(t, cfg, conn.Options{Logger: slog.New(slog.NewTextHandler(t.Output(), nil))}, o, nil)
	return kafkatest.Join(t, g.Run, kafkatest.NewKeeper(t, kafkatest.NewOwners(), "a")).Refusal(t)
}

// watch calls see for each topic of each Produce request, before the broker handles it.
func watch(c *kfake.Cluster, see func(kmsg.ProduceRequestTopic)) {
	c.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		for _, rt := range req.(*kmsg.ProduceRequest).Topics {
			see(rt)
		}
		return nil, nil, false
	})
}
