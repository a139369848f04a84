package kafkatest

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
)

// GroupEnv is a broker and a group protocol.
type GroupEnv struct {
	Seed    string
	Name    string        // a unique outbox name
	Props   []string      // pairs of property and value that select the protocol
	Session time.Duration // the session timeout
}

// Consumer reports whether the protocol is that of KIP-848.
func (p GroupEnv) Consumer() bool { return len(p.Props) > 0 }

// EachGroupProtocol runs f in parallel with both group protocols, on an in-process broker and on the real one.
func EachGroupProtocol(t *testing.T, f func(t *testing.T, p GroupEnv)) {
	consumer := []string{"group.protocol", "consumer"}
	for name, p := range map[string]GroupEnv{
		"in process, classic":  {},
		"in process, consumer": {Props: consumer},
		"real, classic":        {},
		"real, consumer":       {Props: consumer},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p.Name, p.Session = GroupName(), 6*time.Second
			if strings.HasPrefix(name, "real") {
				p.Seed = RealBroker(t)
				if p.Consumer() {
					NeedConsumerProtocol(t, p.Seed)
					shortenSession(t, p.Seed, p.Name+".postrider")
				}
			} else {
				p.Seed = Cluster(t, kfake.BrokerConfigs(map[string]string{"group.consumer.session.timeout.ms": "6000",
					"group.consumer.heartbeat.interval.ms": "500"})).ListenAddrs()[0]
			}
			f(t, p)
		})
	}
}

// NeedConsumerProtocol skips the test on brokers without KIP-848.
func NeedConsumerProtocol(t *testing.T, seed string) {
	t.Helper()
	resp, err := kmsg.NewPtrApiVersionsRequest().RequestWith(t.Context(), Client(t, seed))
	require.NoError(t, err)
	if newest, _ := kversion.FromApiVersionsResponse(resp).LookupMaxKeyVersion(int16(kmsg.ConsumerGroupHeartbeat)); newest < 1 {
		t.Skip("group.protocol: consumer needs Kafka 4")
	}
}

// shortenSession lowers the group's session timeout under KIP-848 from 45 s to 6 s.
func shortenSession(t *testing.T, seed, group string) {
	t.Helper()
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kmsg.ConfigResourceTypeGroupConfig, group
	for name, value := range map[string]string{"consumer.session.timeout.ms": "6000", "consumer.heartbeat.interval.ms": "500"} {
		c := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		c.Name, c.Value = name, &value
		r.Configs = append(r.Configs, c)
	}
	req.Resources = append(req.Resources, r)
	resp, err := req.RequestWith(t.Context(), Client(t, seed))
	require.NoError(t, err)
	if err := kerr.ErrorForCode(resp.Resources[0].ErrorCode); err != nil {
		if os.Getenv("CI") == "true" {
			t.Fatal("the broker must allow short sessions: group.consumer.min.session.timeout.ms=6000, group.consumer.min.heartbeat.interval.ms=500")
		}
		t.Skip("the broker was started before it allowed short sessions: dev/servers down kafka, then up")
	}
}

// GroupName returns a unique outbox name.
func GroupName() string {
	return UniqueName("group")
}

// Member is a call of event.Lanes.Run in the background.
type Member struct {
	Keeper *Keeper

	stop context.CancelFunc
	done chan struct{}
	err  error
}

// Join calls run in a goroutine, and stops it with the test.
func Join(t testing.TB, run func(context.Context, event.LaneKeeper) error, k *Keeper) *Member {
	ctx, cancel := context.WithCancel(context.Background())
	m := &Member{Keeper: k, stop: cancel, done: make(chan struct{})}
	go func() {
		defer close(m.done)
		m.err = run(ctx, k)
	}()
	t.Cleanup(func() { _ = m.Stop(t) })
	return m
}

// Stop ends the call, and returns its error.
func (m *Member) Stop(t testing.TB) error {
	t.Helper()
	m.stop()
	return m.Wait(t)
}

// Wait returns the error with which the call ends by itself.
func (m *Member) Wait(t testing.TB) error {
	t.Helper()
	select {
	case <-m.done:
	case <-time.After(HangLimit):
		t.Fatal("Run does not return")
	}
	return m.err
}

// Refusal is Wait for a call that must end with a Diagnosis.
func (m *Member) Refusal(t testing.TB) *diagnosis.Diagnosis {
	t.Helper()
	setup := diagnosis.As(m.Wait(t))
	require.NotNil(t, setup, "%v", m.err)
	return setup
}

// RefusedOr waits until ok, or returns the Refusal if that deliver first.
func (m *Member) RefusedOr(t testing.TB, ok func() bool) (err error) {
	t.Helper()
	Until(t, "the relay works or is refused", func() bool {
		select {
		case <-m.done:
			err = m.Refusal(t)
			return true
		default:
			return ok()
		}
	})
	return err
}
