package kafka

import (
	"cmp"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestMain(m *testing.M) { kafkatest.Main(m) }

// open returns a sink that is closed with the test.
func open(t testing.TB, cfg Config, o Options) *Sink {
	t.Helper()
	o.Patience = cmp.Or(o.Patience, kafkatest.ResponseTimeout)
	s, err := NewSink(cfg, o)
	require.NoError(t, err)
	kafkatest.CloseLater(t, s)
	return s
}

// lookUp fills the sink's cache, so that a short Patience does not bound the first lookup.
func lookUp(t testing.TB, s *Sink, names ...string) {
	t.Helper()
	for _, f := range s.CheckTopics(t.Context(), names) {
		require.False(t, f.Severe, "%s", f)
	}
}

// openTx returns the relay's first flow. more holds pairs of property and value.
func openTx(t testing.TB, seed string, g *running, o Options, more ...string) *Transactions {
	t.Helper()
	o.Patience = cmp.Or(o.Patience, kafkatest.ResponseTimeout)
	s, err := NewTransactions(parsed(t, kafkatest.Properties(seed, more...)), o, g.Group, 0)
	require.NoError(t, err)
	kafkatest.CloseLater(t, s)
	return s
}

type openSink func(t *testing.T, seed string) event.Sink

// eachDelivery runs f in parallel with both kinds of sink.
func eachDelivery(t *testing.T, f func(t *testing.T, open openSink)) {
	t.Run("at-least-once", func(t *testing.T) {
		t.Parallel()
		f(t, func(t *testing.T, seed string) event.Sink {
			return open(t, parsed(t, kafkatest.Properties(seed)), Options{})
		})
	})
	t.Run("exactly-once", func(t *testing.T) {
		t.Parallel()
		f(t, func(t *testing.T, seed string) event.Sink {
			return kafkatest.Marking{Sink: openTx(t, seed, newLanes(t, seed, 3), Options{})}
		})
	})
}

// running is a Group whose Run has been called.
type running struct {
	*Group
	*kafkatest.Member
}

func (r *running) owns(lane int32) bool { return r.group.Ownership.Owns(lane) }

func startGroup(t testing.TB, seed string, o GroupOptions, k *kafkatest.Keeper, opts Options, more ...string) *running {
	t.Helper()
	o.Relay = cmp.Or(o.Relay, k.Name)
	g, err := NewGroup(parsed(t, kafkatest.Properties(seed, more...)), opts, o)
	require.NoError(t, err)
	return &running{g, kafkatest.Join(t, g.Run, k)}
}

func startIn(t testing.TB, p kafkatest.GroupEnv, o GroupOptions, k *kafkatest.Keeper, opts Options, more ...string) *running {
	t.Helper()
	o.SessionTimeout = p.Session
	return startGroup(t, p.Seed, o, k, opts, slices.Concat(p.Props, more)...)
}

// newLanes returns the only relay of a new outbox, once it owns all n lanes.
func newLanes(t testing.TB, seed string, n int32) *running {
	t.Helper()
	all := kafkatest.NewOwners()
	o := GroupOptions{Name: kafkatest.UniqueName("group"), Table: "t", Lanes: n, Flows: 1, SessionTimeout: 30 * time.Second}
	r := startGroup(t, seed, o, kafkatest.NewKeeper(t, all, "a"), Options{})
	require.NoError(t, r.RefusedOr(t, func() bool { return all.Count("a") == int(n) && r.Settled() }))
	return r
}

// refusal starts a relay that must be refused.
func refusal(t *testing.T, cfg Config, o GroupOptions) *event.SetupError {
	t.Helper()
	g, err := NewGroup(cfg, Options{Logger: slog.New(slog.NewTextHandler(t.Output(), nil))}, o)
	require.NoError(t, err)
	return kafkatest.Join(t, g.Run, kafkatest.NewKeeper(t, kafkatest.NewOwners(), "a")).Refusal(t)
}

func parsed(t testing.TB, props map[string]string) Config {
	t.Helper()
	cfg, problems, _ := Parse(props)
	require.Empty(t, problems)
	return cfg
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
