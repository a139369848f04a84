package lanes

import (
	"errors"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/txn"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// Both relays share the lanes and publish again, also if someone else has recreated the topic before they notice.
func TestGroup_RecreatesADeletedControlTopic(t *testing.T) {
	t.Parallel()
	for name, remade := range map[string]bool{"missing": false, "recreated": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			kafkatest.EachGroupProtocol(t, func(t *testing.T, p kafkatest.GroupEnv) { controlDeleted(t, p, remade) })
		})
	}
}

func controlDeleted(t *testing.T, p kafkatest.GroupEnv, remade bool) {
	const lanes = 4
	o := control.Options{Outbox: p.Name, Table: "t", Lanes: lanes, Flows: 1}
	topic := kafkatest.NewTopic(t, p.Seed, 1, nil)
	all := kafkatest.NewOwners()
	relays := []*running{startIn(t, p, o, kafkatest.NewKeeper(t, all, "a"), conn.Options{}), startIn(t, p, o, kafkatest.NewKeeper(t, all, "b"), conn.Options{})}
	share := func() bool { return all.Count("a") == lanes/2 && all.Count("b") == lanes/2 }
	kafkatest.Until(t, "they share", share)
	sinks := []*txn.Producer{openTx(t, p.Seed, relays[0], conn.Options{}), openTx(t, p.Seed, relays[1], conn.Options{})}
	sent := func(value string) (n int) {
		for i, g := range relays {
			for lane := range int32(lanes) {
				if g.Ownership.Owns(lane) {
					if r := kafkatest.SendNow(t, sinks[i], kafkatest.Row(topic, fmt.Sprint(lane), value, lane))[0]; r.Failure == nil {
						r.Marked()
						n++
					} else {
						require.NotContains(t, r.Failure.Hint.String(), "--partitions 12", "advice for topics of events")
						require.NotEqual(t, event.ClassPermanent, r.Failure.Class)
					}
				}
			}
		}
		return n
	}
	kafkatest.Until(t, "all lanes publish", func() bool { return sent("before") == lanes })

	adm := kafkatest.Admin(t, p.Seed)
	old, err := adm.ListTopics(t.Context(), relays[0].topic.Name)
	require.NoError(t, err)
	_, err = adm.DeleteTopics(t.Context(), relays[0].topic.Name)
	require.NoError(t, err)
	if remade {
		kafkatest.Until(t, "recreated", func() bool {
			settings := map[string]*string{"cleanup.policy": new("compact")}
			made, err := adm.CreateTopic(t.Context(), lanes, 1, settings, relays[0].topic.Name)
			return err == nil || errors.Is(made.Err, kerr.TopicAlreadyExists)
		})
	}
	if !remade {
		_, err = control.New(connect(t, p.Seed, conn.Options{}), o).Status(t.Context())
		var missing *control.NoControlTopicError
		if errors.As(err, &missing) { // The relays may have recreated it already.
			require.Equal(t, 2, missing.Relays)
			require.ErrorContains(t, err, "was deleted while in use (running relays: 2)")
		}
	}
	known := func(g *running) bool {
		now, err := adm.ListTopics(t.Context(), g.topic.Name)
		require.NoError(t, err)
		id := g.topic.ID()
		return now[g.topic.Name].Err == nil && [16]byte(now[g.topic.Name].ID) == id && id != [16]byte(old[g.topic.Name].ID)
	}
	kafkatest.Until(t, "both know the new topic", func() bool { return known(relays[0]) && known(relays[1]) })
	kafkatest.Until(t, "all lanes publish again", func() bool { return share() && sent("after") == lanes })
}
