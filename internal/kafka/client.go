package kafka

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/internal/base/health"
)

const (
	// metadataAge is how soon the client sees new partitions and a new replay topic.
	metadataAge = 30 * time.Second
	// beyondRevoke is how much longer than its handlers the group waits for a member in a rebalance.
	beyondRevoke = 30 * time.Second
	// dialTimeout bounds a connection to a broker that does not answer.
	dialTimeout = 5 * time.Second
	// fetchWait is the Java client's limit for an empty fetch. A resumed partition must wait for the next fetch.
	fetchWait = 500 * time.Millisecond
	// The client's pauses between attempts double from the first to the last, with a fifth more or less at random.
	firstPause, lastPause = 100 * time.Millisecond, 2 * time.Second
)

// newClient joins the group, if it is given topics. The user's options override the first list, but not the second.
func (m *Member) newClient(subscription ...kgo.Opt) (*kgo.Client, error) {
	options := []kgo.Opt{
		kgo.Balancers(kgo.CooperativeStickyBalancer(), kgo.RangeBalancer()), // Python's client shares only the second.
		kgo.MetadataMaxAge(metadataAge),
		kgo.FetchMaxBytes(16 << 20), kgo.FetchMaxWait(fetchWait), kgo.WithDecompressor(m.unpacker),
		kgo.ProducerLinger(0), kgo.ProducerBatchMaxBytes(maxCopyBytes),
		kgo.DialTimeout(dialTimeout), kgo.RetryBackoffFn(pauseAfter),
		kgo.WithHooks(clientHooks{m}),
	}
	options = append(options, m.Kafka...)
	options = append(options, subscription...)
	life, abort := context.WithCancel(context.Background())
	m.abort = abort
	options = append(options, kgo.WithContext(life),
		kgo.ConsumerGroup(m.Group),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(),
		kgo.DisableAutoCommit(),
		kgo.RebalanceTimeout(m.RevokeTimeout+beyondRevoke),
		kgo.ConsumeResetOffset(kgo.NoResetOffset().AtStart()), kgo.AdjustFetchOffsetsFn(m.begin),
		kgo.OnOffsetsFetched(func(_ context.Context, _ *kgo.Client, r *kmsg.OffsetFetchResponse) error {
			m.answer.Store(r)
			return nil
		}),
		kgo.OnPartitionsAssigned(m.assigned), kgo.OnPartitionsRevoked(m.revoked), kgo.OnPartitionsLost(m.lost),
	)
	if m.InstanceID != "" {
		options = append(options, kgo.InstanceID(m.InstanceID))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		abort()
		return nil, fmt.Errorf("set up consumer %s: %w", m.Group, err)
	}
	if blocks, _ := client.OptValue(kgo.BlockRebalanceOnPoll).(bool); blocks {
		abort()
		client.CloseAllowingRebalance()
		return nil, fmt.Errorf("set up consumer %s: kgo.BlockRebalanceOnPoll would deadlock polls and rebalances; "+
			"remove it from Options.Kafka (rebalances already wait for running handlers, up to Options.RevokeTimeout)", m.Group)
	}
	return client, nil
}

// pauseAfter is the client's backoff. It stays short, so that a cluster's recovery is noticed soon.
func pauseAfter(failures int) time.Duration {
	pause := min(lastPause, firstPause<<min(max(failures-1, 0), 10))
	return time.Duration(float64(pause) * (0.8 + 0.4*rand.Float64()))
}

// clientHooks receives the errors that the client returns to no caller.
type clientHooks struct{ m *Member }

// OnGroupManageError is called between OnPartitionsLost and the next join.
func (h clientHooks) OnGroupManageError(err error) {
	if errors.Is(err, kerr.InconsistentGroupProtocol) {
		err = fmt.Errorf("%w\nthe group's other members use another assignor; name it with kgo.Balancers in Options.Kafka", err)
	}
	if err = h.m.advertised.explain(err); !errors.Is(err, errStopping) && h.m.Health.Report(problemGroup, health.Outage(fmt.Errorf("not a member: %w", err))) {
		h.m.Log.Warn("not a member of the group; rejoining", "error", err)
	}
}

// OnBrokerConnect delays whatever follows a refused connection. Under KIP-848, the client restarts its session without a
// pause when it cannot read its offsets, which would keep a core busy until the broker is back.
func (h clientHooks) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	h.m.advertised.onConnect(broker, err)
	if err != nil {
		time.Sleep(firstPause)
	}
}
