package lanes

import (
	"cmp"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/kafka/binding"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
	"github.com/postrider/postrider/relay/internal/kafka/txn"
	"github.com/postrider/postrider/relay/internal/source/lineage"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestMain(m *testing.M) { kafkatest.Main(m) }

// running is a Group whose Run has been called.
type running struct {
	*Group
	*kafkatest.Member
}

// owns reports whether a lane's takeover is complete. Until then, a rebalance makes the relay begin it again.
func (r *running) owns(lane int32) bool { return slices.Contains(r.Ownership.inPhase(owned), lane) }

func (r *running) membership() control.Member {
	r.Ownership.mu.Lock()
	defer r.Ownership.mu.Unlock()
	return r.Ownership.currentMember()
}

const drainTimeout = 30 * time.Second

// newGroup makes no request. more holds pairs of property and value.
func newGroup(t testing.TB, seed string, o control.Options, opts conn.Options, more ...string) *Group {
	t.Helper()
	o.SessionTimeout = cmp.Or(o.SessionTimeout, 10*time.Second)
	topic := control.New(connect(t, seed, opts, more...), o)
	g := New(topic, binding.New(topic, lineage.NewSite(topic.Table, lineage.Options{Outbox: topic.Outbox})), Options{DrainTimeout: drainTimeout, Standbys: Standbys{MinActive: int(topic.Lanes)}})
	t.Cleanup(g.Close)
	return g
}

func startGroup(t testing.TB, seed string, o control.Options, k *kafkatest.Keeper, opts conn.Options, more ...string) *running {
	t.Helper()
	o.Relay = cmp.Or(o.Relay, k.Name)
	g := newGroup(t, seed, o, opts, more...)
	return &running{g, kafkatest.Join(t, g.Run, k)}
}

func startIn(t testing.TB, p kafkatest.GroupEnv, o control.Options, k *kafkatest.Keeper, opts conn.Options, more ...string) *running {
	t.Helper()
	o.SessionTimeout = p.Session
	return startGroup(t, p.Seed, o, k, opts, slices.Concat(p.Props, more)...)
}

// offlineGroup is for tests that make no request.
func offlineGroup(cfg settings.Config, log *slog.Logger) *Group {
	topic := &control.Topic{Name: "x.postrider", Run: "a-01020304", Conn: &conn.Conn{Network: &conn.Network{}, Config: cfg, Log: log}}
	return New(topic, binding.New(topic, lineage.NewSite(topic.Table, lineage.Options{Outbox: topic.Outbox})), Options{DrainTimeout: drainTimeout, Standbys: Standbys{MinActive: int(topic.Lanes)}})
}

var discard = slog.New(slog.DiscardHandler)

// openTx returns the relay's first flow.
func openTx(t testing.TB, seed string, g *running, o conn.Options) *txn.Producer {
	t.Helper()
	return openFlow(t, seed, g.topic, g.Ownership, 0, o)
}

func openFlow(t testing.TB, seed string, topic *control.Topic, lanes txn.Lanes, flow int, o conn.Options) *txn.Producer {
	t.Helper()
	o.ResponseTimeout = cmp.Or(o.ResponseTimeout, kafkatest.ResponseTimeout)
	c := connect(t, seed, o)
	p := txn.New(c, topics.NewCache(c), topic, lanes, flow)
	kafkatest.CloseLater(t, p)
	return p
}

func needsV2(t testing.TB, g *Group) {
	t.Helper()
	if g.topic.Protocol() != control.V2 {
		t.Skip("inline progress needs transactions v2")
	}
}

// stableOffset waits until no transaction has an offset pending for lane 0.
func stableOffset(t *testing.T, topic *control.Topic) control.Offset {
	t.Helper()
	var found []control.Offset
	var err error
	kafkatest.Until(t, "no offset is pending", func() bool {
		found, err = topic.FetchOffsets(t.Context(), []int32{0}, true)
		return !errors.Is(err, control.ErrUnstable)
	})
	require.NoError(t, err)
	return found[0]
}

// connect returns a Conn that is closed with the test. more holds pairs of property and value.
func connect(t testing.TB, seed string, o conn.Options, more ...string) *conn.Conn {
	t.Helper()
	cfg, problems, _ := settings.Parse(kafkatest.Properties(seed, more...))
	require.Empty(t, problems)
	c, err := conn.New(cfg, nil, o)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}
