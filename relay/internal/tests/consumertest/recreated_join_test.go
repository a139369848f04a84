package consumertest

import (
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/inbox/consumer"
)

// The group's offset is 3, and the new topic has records on both sides of it.
func TestConsumer_KeepsTheOrderOfATopicThatIsRecreatedWhileItJoins(t *testing.T) {
	t.Parallel()
	for _, step := range []kmsg.Key{kmsg.JoinGroup, kmsg.OffsetFetch, kmsg.Fetch} {
		t.Run(step.Name(), func(t *testing.T) {
			t.Parallel()
			w := whole(t, servers[0], 1)
			w.produce(w.events(0, 0, 3, "a")...)
			first := w.start(nil)
			w.await("the old topic", func() bool { return w.committed(w.topic, 0) == 3 })
			require.NoError(t, first.end())

			gate := &requestGate{kind: step, open: make(chan struct{})}
			gate.shut.Store(true)
			open := sync.OnceFunc(func() { close(gate.open) })
			defer open()
			w.start(func(o *consumer.Options) { o.Kafka = append(o.Kafka, kgo.Dialer(gate.dial)) })
			w.await("the step", gate.holding.Load)
			w.recreate(w.topic, 1)
			w.produce(w.events(0, 3, 5, "a")...)
			open()
			w.awaitEffects(8)
			require.Equal(t, []string{"0", "1", "2", "3", "4", "5", "6", "7"}, w.effects("a"))
		})
	}
}
