package consumertest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
)

// TestConsumer_StopsWhileItWaitsForOthers holds that a consumer which stops while the group waits for a member that is
// gone does not wait with it, and is itself no one whom the group waits for.
func TestConsumer_StopsWhileItWaitsForOthers(t *testing.T) {
	t.Parallel()
	t.Run("in process", func(t *testing.T) {
		t.Parallel()
		waitsForOthers(t, small(t, 1))
	})
	t.Run("kafka", func(t *testing.T) {
		t.Parallel()
		waitsForOthers(t, whole(t, servers[0], 1))
	})
}

func waitsForOthers(t *testing.T, w *world) {
	w.produce(w.events(0, 0, 1, "a")...)
	link := &cutter{}
	patient := kgo.SessionTimeout(2 * time.Minute)
	gone := w.start(func(o *consumer.Options) { o.Kafka = append(o.Kafka, kgo.Dialer(link.dial), patient) })
	w.await("applied", func() bool { return w.committed(w.topic, 0) == 1 })
	link.cut()
	_ = gone.end()
	absent := w.members()
	require.Len(t, absent, 1, "its session goes on")

	r := w.start(func(o *consumer.Options) { o.Kafka = append(o.Kafka, patient) })
	w.await("it waits for the first", func() bool { return len(w.members()) == 2 })
	require.NoError(t, r.end())
	require.Equal(t, absent, w.members(), "it has left while the group still waits for the first")
	require.Empty(t, r.Status())
}

// members are the ids of the group's members.
func (w *world) members() (ids []string) {
	w.t.Helper()
	groups, err := w.admin.DescribeGroups(w.t.Context(), w.group)
	require.NoError(w.t, err)
	for _, m := range groups[w.group].Members {
		ids = append(ids, m.MemberID)
	}
	return ids
}
