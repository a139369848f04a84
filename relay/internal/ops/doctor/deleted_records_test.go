package doctor

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// newExpired has three transactions of one event each, at offsets 0 to 5, and deletes those before start.
func newExpired(t *testing.T, start int64) *watched {
	t.Parallel()
	w := newWatched(t, kafkatest.RealBroker(t))
	for range 3 {
		w.publish(kgo.TryCommit)
	}
	deleted, err := w.admin.DeleteRecords(t.Context(), kadm.OffsetsFromRecords(kgo.Record{Topic: w.name, Offset: start - 1}))
	require.NoError(t, errors.Join(err, deleted.Error()))
	return w
}

// join adds a member that reads and commits nothing.
func (w *watched) join(topic string) (leave func()) {
	joined, done := context.WithCancel(kafkatest.Context(w))
	defer done()
	member := kafkatest.Client(w, w.seed, kgo.ConsumerGroup(w.name), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
		kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { done() }))
	<-joined.Done()
	require.ErrorIs(w, joined.Err(), context.Canceled)
	return member.Close
}

func TestRecordsDeletedBeforeADeclaredGroupReadThemAreAWarningWhileItIsStopped(t *testing.T) {
	t.Parallel()
	for protocol, join := range map[string]func(*watched) func(){
		"classic": func(w *watched) func() { return w.join(w.name) },
		"streams": (*watched).joinStreams,
	} {
		t.Run(protocol, func(t *testing.T) {
			w := newExpired(t, 6)
			w.commit(1, "")
			both := []string{"5 in topic " + w.name, "may have lost events", "only transaction markers and aborted records"}
			leave := join(w)
			w.expect("note inbox.records-deleted", both...)
			leave()
			w.expect("warning inbox.records-deleted", both...)
			w.commit(6, "")
			w.expect("")
		})
	}
}

func TestDeletedRecordsAreReportedOnlyWhereADeclaredGroupMayHaveLostSome(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		start, committed int64
		metadata, want   string
		undeclared       bool
	}{
		"one event and its marker":    {start: 6, committed: 4, want: "warning inbox.records-deleted"},
		"later events are left":       {start: 4, committed: 1, want: "warning inbox.records-deleted, warning inbox.stalled"},
		"only a marker has expired":   {start: 6, committed: 5},
		"caught up":                   {start: 6, committed: 6},
		"behind, but past the start":  {start: 2, committed: 3, want: "warning inbox.stalled"},
		"not declared":                {start: 6, committed: 1, undeclared: true},
		"the Go consumer has stopped": {start: 6, committed: 2, metadata: "postrider", want: "finding inbox.offset-lost"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newExpired(t, c.start)
			if w.commit(c.committed, c.metadata); c.undeclared {
				w.cfg.Consumers.Groups = nil
			}
			w.expect(c.want)
		})
	}
}

func TestDeletedRecordsOfATopicThatTheGroupHasLeftAreNotReported(t *testing.T) {
	w := newExpired(t, 6)
	w.commit(1, "")
	defer w.join(kafkatest.NewTopic(t, w.seed, 1, nil))()
	w.expect("warning inbox.unchecked", "no longer read")
}
