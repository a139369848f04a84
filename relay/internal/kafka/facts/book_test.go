package facts

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/payload/protect"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
	"github.com/postrider/postrider/relay/internal/record/fields"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

var orders = []*topics.Info{{Name: "orders", Partitions: 3}}

func controlTopic(t *testing.T, cluster *kfake.Cluster) *control.Topic {
	cfg, problems, _ := settings.Parse(kafkatest.Properties(cluster.ListenAddrs()[0]))
	require.Empty(t, problems)
	c, err := conn.New(cfg, nil, conn.Options{})
	require.NoError(t, err)
	t.Cleanup(c.Close)
	topic := control.New(c, control.Options{Outbox: "shop", Table: "t", Lanes: 1})
	require.NoError(t, topic.Open(t.Context()))
	return topic
}

// denyReads makes the control topic unreadable while the flag is set.
func denyReads(cluster *kfake.Cluster) *atomic.Bool {
	var denied atomic.Bool
	cluster.ControlKey(kmsg.ListOffsets.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		resp := r.ResponseKind().(*kmsg.ListOffsetsResponse)
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: r.(*kmsg.ListOffsetsRequest).Topics[0].Topic,
			Partitions: []kmsg.ListOffsetsResponseTopicPartition{{ErrorCode: kerr.TopicAuthorizationFailed.Code}}}}
		return resp, nil, denied.Load()
	})
	return &denied
}

func TestBook_StandbyChecksItsRulesOnceTheControlTopicIsBack(t *testing.T) {
	t.Parallel()
	card := &fields.Rules{Rules: []protect.Rule{{EventType: "Paid", Drop: []string{"card"}}}}
	for name, rules := range map[string]*fields.Rules{"stale": {}, "current": card} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cluster := kafkatest.Cluster(t)
			denied := denyReads(cluster)
			standby := NewBook(controlTopic(t, cluster), Options{Rules: rules, Optional: true})
			require.NoError(t, standby.Open(t.Context(), false))
			require.NoError(t, NewBook(controlTopic(t, cluster), Options{Rules: card}).Open(t.Context(), false))

			denied.Store(true)
			require.Nil(t, standby.Keys(t.Context(), orders)[0].Failure)
			denied.Store(false)
			ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
			defer cancel()
			if rules == card {
				require.NoError(t, standby.inTurn(ctx, standby.survey))
				require.Nil(t, standby.Keys(ctx, orders)[0].Failure)
				return
			}
			require.ErrorContains(t, standby.Watch(ctx), "Paid$.card")
			require.Equal(t, "RULES_OUTDATED", standby.Keys(ctx, orders)[0].Failure.Code)
		})
	}
}

func TestBook_TopicStaysRefusedWhileAnyOfItsOutboxesIsForeign(t *testing.T) {
	t.Parallel()
	topic := controlTopic(t, kafkatest.Cluster(t))
	for _, other := range []string{"production", "shard"} {
		f := topicOf(orders[0]).fact()
		f.Outbox = other
		require.NoError(t, write(t.Context(), topic, []string{f.Key()}))
	}
	require.NoError(t, write(t.Context(), topic, []string{progress.Fact{New: true}.Key()}))

	book := NewBook(topic, Options{MayShare: func(outbox string) bool { return outbox == "shard" }})
	require.NoError(t, book.Open(t.Context(), false))
	refusal := book.Keys(t.Context(), orders)[0].Failure
	require.NotNil(t, refusal)
	require.Contains(t, refusal.Text, `"production"`)

	book = NewBook(topic, Options{MayShare: func(string) bool { return true }})
	require.NoError(t, book.Open(t.Context(), false))
	require.Equal(t, []topics.Keys{{Partitions: 3}}, book.Keys(t.Context(), orders))
}
