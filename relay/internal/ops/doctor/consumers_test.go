package doctor

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/ops/waits"
)

func TestADeploymentThatRepairsAConsumerIsNotBlocked(t *testing.T) {
	c := newCutover(t, "admin")
	require.NoError(t, kadm.NewClient(c.producer).CommitAllOffsets(t.Context(), "points", kadm.OffsetsFromRecords(kgo.Record{Topic: orders, Offset: -1})))
	_, err := kadm.NewClient(c.producer).CreateTopic(t.Context(), 1, 1, map[string]*string{"retention.ms": kadm.StringPtr("-1")}, "points.dead")
	require.NoError(t, err)
	require.NoError(t, c.producer.ProduceSync(t.Context(), &kgo.Record{Topic: orders, Timestamp: time.Now().Add(-time.Hour)},
		&kgo.Record{Topic: "points.dead", Headers: []kgo.RecordHeader{{Key: consumer.HeaderGroup, Value: []byte("points")},
			{Key: consumer.HeaderTopic, Value: []byte(orders)}, {Key: consumer.HeaderClass, Value: []byte("permanent")}}}).FirstErr())
	ids := func(notes []preflight.Finding) (all []string) {
		for _, n := range notes {
			all = append(all, n.ID)
		}
		return all
	}
	r := c.report() // It requires that there are no findings.
	require.Equal(t, []string{"inbox.stalled", "deadletters.open"}, ids(r.Notes))
	require.Empty(t, r.Warnings())

	c.Config.Consumers.Groups = []string{"points", "not-yet-deployed"}
	require.Equal(t, []string{"inbox.unchecked", "inbox.stalled", "deadletters.open"}, ids(c.report().Warnings()))
}

func TestAnInboxGroupThatMayNotBeDescribedIsReportedAsSkipped(t *testing.T) {
	for user, refused := range map[string]bool{"relay": true, "admin": false} {
		t.Run(user, func(t *testing.T) {
			c := newCutover(t, user)
			listings := c.count(kmsg.ListGroups)
			d := &doctor{Options: Options{Config: c.Config, InboxOnly: true, Watcher: waits.NewWatcher(c.Config)}, Report: preflight.NewReport(), groups: []string{"points"}}
			require.NoError(t, d.withKafka(d.consumers)(t.Context()))
			if refused {
				require.Contains(t, fmt.Sprint(d.Skipped), `may not describe group "points"`)
			} else {
				require.Empty(t, d.Skipped)
			}
			require.Zero(t, listings.Load())
		})
	}
}
