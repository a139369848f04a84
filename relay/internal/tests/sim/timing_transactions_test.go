//go:build synctests

package sim

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/txn"
	"github.com/postrider/postrider/relay/internal/tests/clustertest"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// These are the tests of package txn in which one of its timeouts must expire and another must not.

// transactions returns a flow of the only relay of an outbox with two lanes. more holds pairs of property and value.
func (k *timed) transactions(outbox string, o conn.Options, more ...string) *cluster.Flow {
	g := clustertest.Group(k.t, k.config(), conn.Options{Dial: k.net.DialContext},
		control.Options{Outbox: outbox, Relay: "a", Table: "t", Lanes: 2, Flows: 1, SessionTimeout: 6 * time.Second}, nil)
	keeper := kafkatest.NewKeeper(k.t, kafkatest.NewOwners(), "a")
	kafkatest.Join(k.t, g.Run, keeper)
	kafkatest.Until(k.t, "the relay owns both lanes", func() bool { return keeper.Owners.Count("a") == 2 && g.Settled() })
	if o.Dial == nil {
		o.Dial = k.net.DialContext
	}
	return clustertest.Flow(k.t, k.config(more...), o, g)
}

// committed waits until a topic has no open transaction, and returns the committed values of each key.
func (k *timed) committed(topic string) map[string][]string {
	c := kafkatest.Client(k.t, brokerAddress(0), kgo.Dialer(k.net.DialContext), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords(), kgo.ConsumeTopics(topic))
	defer c.Close()
	ctx := kafkatest.Context(k.t)
	ends, err := kadm.NewClient(c).ListEndOffsets(ctx, topic)
	require.NoError(k.t, err)
	values := map[string][]string{}
	for next := int64(0); next < ends[topic][0].Offset; {
		fetches := c.PollFetches(ctx)
		require.NoError(k.t, fetches.Err0(), "a transaction is still open")
		fetches.EachRecord(func(r *kgo.Record) {
			if next = r.Offset + 1; !r.Attrs.IsControl() {
				values[string(r.Key)] = append(values[string(r.Key)], string(r.Value))
			}
		})
	}
	return values
}

// delay makes the broker wait before it handles a kind of request, and counts those requests.
func (k *timed) delay(key kmsg.Key, d time.Duration) *atomic.Int32 {
	var requests atomic.Int32
	k.ControlKey(int16(key), func(kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		requests.Add(1)
		k.SleepControl(func() { time.Sleep(d) })
		return nil, nil, false
	})
	return &requests
}

// counter returns the values 0 to n-1.
func counter(n int) (values []string) {
	for i := range n {
		values = append(values, fmt.Sprint(i))
	}
	return values
}

func TestUnresponsive_PartitionIsLeftOutUntilItAnswers(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, k *timed) {
		stalled := func(value string) event.Record { return kafkatest.Row("t", "a", value, 0) }
		other := func(value string) event.Record { return kafkatest.Row("other", "a", value, 1) }
		s := k.transactions("shop", conn.Options{ResponseTimeout: 2 * time.Second})
		kafkatest.Deliver(t, s, stalled("0"), other("0"))
		resume := kafkatest.Stall(k.Cluster, "t")
		results := kafkatest.SendNow(t, s, stalled("1"), other("1"), stalled("2"), other("2"))
		for i := 0; i < len(results); i += 2 {
			require.Equal(t, event.ClassUnavailable, results[i].Failure.Class)
			require.Regexp(t, `topic t: partition 0 did not respond within [\d.]+s`, results[i].Failure.Text)
			require.Nil(t, results[i+1].Failure)
		}
		kafkatest.Mark(results)
		require.Equal(t, []string{"t"}, s.Health().Topics)
		require.True(t, s.Health().Stalled())

		results = kafkatest.SendNow(t, s, stalled("1"), other("3"))
		require.Equal(t, event.CodePartitionBusy, results[0].Failure.Code, "it is not waited for again")
		require.Nil(t, results[1].Failure)
		kafkatest.Mark(results)

		resume()
		time.Sleep(time.Second) // the first pause
		kafkatest.Mark(kafkatest.RequireAcked(t, kafkatest.SendNow(t, s, stalled("1"), stalled("2"))))
		require.False(t, s.Health().Stalled())
		require.Equal(t, map[string][]string{"a": counter(3)}, k.committed("t"))
		require.Equal(t, map[string][]string{"a": counter(4)}, k.committed("other"))
	})
}

func TestUnresponsive_TopicDoesNotStopOtherTopics(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, k *timed) {
		writes, sinks := tier.Pick(3, 20), map[string]event.Sink{}
		for _, name := range []string{"a", "b"} {
			sinks[name] = k.transactions(name, conn.Options{ResponseTimeout: 3 * time.Second})
			kafkatest.Deliver(t, sinks[name], kafkatest.Row("t", name, "0", 0), kafkatest.Row("other", name, "0", 1))
		}
		resume := kafkatest.Stall(k.Cluster, "t")
		for name, s := range sinks {
			for n := range writes {
				results := kafkatest.SendNow(t, s, kafkatest.Row("t", name, "1", 0), kafkatest.Row("other", name, fmt.Sprint(n+1), 1))
				require.Equal(t, event.ClassUnavailable, results[0].Failure.Class)
				require.Nil(t, results[1].Failure)
				kafkatest.Mark(results)
			}
		}
		resume()
		time.Sleep(3 * time.Second) // the longest pause
		for name, s := range sinks {
			kafkatest.Mark(kafkatest.RequireAcked(t, kafkatest.SendNow(t, s, kafkatest.Row("t", name, "1", 0))))
		}
		require.Equal(t, map[string][]string{"a": counter(2), "b": counter(2)}, k.committed("t"))
		require.Equal(t, map[string][]string{"a": counter(writes + 1), "b": counter(writes + 1)}, k.committed("other"))
	})
}

func TestUnresponsive_SlowBrokerGetsMoreTime(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, k *timed) {
		const timeout = 200 * time.Millisecond
		s := k.transactions("shop", conn.Options{ResponseTimeout: timeout})
		k.delay(kmsg.Produce, 3*timeout)
		for _, value := range counter(3) {
			kafkatest.Until(t, "the record is acknowledged", func() bool {
				results := kafkatest.SendNow(t, s, kafkatest.Row("t", "a", value, 0))
				kafkatest.Mark(results)
				f := results[0].Failure
				require.True(t, f == nil || f.Class == event.ClassUnavailable, "%v", f)
				return f == nil
			})
		}
		require.Equal(t, map[string][]string{"a": counter(3)}, k.committed("t"))
	})
}

// The search for many bad records continues in later writes.
func TestRejections_DoNotHoldUpOtherTopics(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, k *timed) {
		s := k.transactions("shop", conn.Options{ResponseTimeout: time.Second})
		kafkatest.Deliver(t, s, kafkatest.Row("t", "a", "0", 0), kafkatest.Row("other", "a", "0", 1))
		k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: "t", Err: kerr.InvalidRecord, Count: -1})
		ends := k.delay(kmsg.EndTxn, 50*time.Millisecond)
		const bad = 64
		recs := []event.Record{kafkatest.Row("other", "a", "1", 1)}
		for i := range bad {
			recs = append(recs, kafkatest.Row("t", fmt.Sprint("k", i%(bad/2)), "x", 0))
		}
		for writes := 0; len(recs) > 0; writes++ {
			results := kafkatest.SendNow(t, s, recs...)
			if writes == 0 {
				require.Nil(t, results[0].Failure)
				require.Less(t, ends.Load(), int32(bad/2), "transactions")
			}
			var again []event.Record
			keys := map[string]bool{}
			for i, r := range results {
				if r.Failure == nil {
					continue
				}
				if key := string(recs[i].Key); r.Failure.Class != event.ClassPermanent {
					keys[key] = true
					again = append(again, recs[i])
				} else {
					require.False(t, keys[key], "order")
				}
			}
			require.Less(t, len(again), len(recs), "each Write finds one")
			kafkatest.Mark(results)
			recs = again
		}
		require.Equal(t, map[string][]string{"a": counter(2)}, k.committed("other"))
	})
}

// stuckConn stays open, but sends nothing from the first request for which drop is true.
type stuckConn struct {
	net.Conn
	drop  func(kmsg.Key) bool
	stuck bool
}

// Write is called by the library with one whole request.
func (c *stuckConn) Write(b []byte) (int, error) {
	if c.stuck = c.stuck || c.drop(kmsg.Key(binary.BigEndian.Uint16(b[4:6]))); c.stuck {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// The abort of an abandoned transaction is retried during an outage. A stop just after that must not cancel it.
func TestClose_FinishesAnAbortThatAnOutageDelayed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, k *timed) {
		var outage atomic.Bool
		drop := func(key kmsg.Key) bool {
			return outage.Load() && (key == kmsg.TxnOffsetCommit || key == kmsg.InitProducerID)
		}
		dial := func(ctx context.Context, network, address string) (net.Conn, error) {
			c, err := k.net.DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return &stuckConn{Conn: c, drop: drop}, nil
		}
		s := k.transactions("shop", conn.Options{Dial: dial, ResponseTimeout: time.Second}, "transaction.timeout.ms", "600000")
		var unmarked []event.Result
		for n := range txn.Slots { // Every slot then has a client, so the next write gets as far as its offsets.
			kafkatest.SendUntilAcked(t, s, []event.Record{kafkatest.Row("t", "k", fmt.Sprint(n), 0)}, func(sent []event.Result) {
				unmarked = append(unmarked, sent...)
			})
		}
		kafkatest.Mark(unmarked)
		outage.Store(true)
		require.NotNil(t, kafkatest.SendNow(t, s, kafkatest.Row("t", "k", "abandoned", 0))[0].Failure)
		outage.Store(false)
		require.NoError(t, s.Close(t.Context()))
		require.Equal(t, map[string][]string{"k": counter(txn.Slots)}, k.committed("t"))
	})
}

// Readers do not wait for the transaction's timeout, which is far beyond the hang limit here.
func TestClose_AbortsAStuckWrite(t *testing.T) {
	t.Parallel()
	for _, stage := range []kmsg.Key{kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.Produce, kmsg.TxnOffsetCommit, kmsg.EndTxn} {
		t.Run(stage.Name(), func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, k *timed) {
				ctx, hit := context.WithCancel(t.Context())
				defer hit()
				var armed atomic.Bool
				drop := func(key kmsg.Key) bool {
					if key != stage || !armed.Load() {
						return false
					}
					hit()
					return true
				}
				dial := func(ctx context.Context, network, address string) (net.Conn, error) {
					c, err := k.net.DialContext(ctx, network, address)
					if err != nil {
						return nil, err
					}
					return &stuckConn{Conn: c, drop: drop}, nil
				}
				s := k.transactions("shop", conn.Options{Dial: dial}, "transaction.timeout.ms", "600000")
				kafkatest.Deliver(t, s, kafkatest.Row("t", "k", "0", 0))
				armed.Store(true)
				next := kafkatest.Row("t", "k", "1", 0)
				if stage == kmsg.AddPartitionsToTxn {
					next.Row = kafkatest.LongRowID // Small transactions skip this request.
				}
				written := make(chan *kafkatest.Write)
				go func() { written <- kafkatest.Begin(t.Context(), s, next) }()
				select {
				case <-ctx.Done():
				case <-written:
					t.Fatal("the write did not send the request")
				}
				require.ErrorContains(t, s.Close(ctx), "1 records are unacknowledged")
				require.Zero(t, (<-written).Reported())
				require.Equal(t, map[string][]string{"k": counter(1)}, k.committed("t"))
			})
		})
	}
}
