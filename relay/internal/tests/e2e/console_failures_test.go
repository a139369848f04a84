package e2e

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func TestFailuresAreGroupedOnEveryKindOfTable(t *testing.T) {
	tier.Full(t)
	t.Run("own", func(t *testing.T) {
		eachDatabase(t, nil, func(_ *testing.T, r *rig) {
			r.ownTable()
			r.insert(6, 2)
			r.requireTwoBlockedKeys()
		})
	})
	t.Run("mapped", func(t *testing.T) {
		eachAdminLayout(t, nil, func(_ *testing.T, r *rig, _ adminLayout) {
			r.ok("schema", "apply")
			r.fillBox(6)
			r.requireTwoBlockedKeys()
		})
	})
	t.Run("log-only", func(t *testing.T) {
		eachLogOps(t, nil, func(_ *testing.T, r logOps) {
			r.ownTable()
			r.drain()
			r.insert(6, 2)
			r.requireTwoBlockedKeys()
		})
	})
}

// requireTwoBlockedKeys routes six pending events of two keys to a missing topic.
func (r *rig) requireTwoBlockedKeys() {
	t := r.t
	r.start("run", "--set=topic="+r.name+"-missing", "--set=relay.unknown_topic_grace=1s")
	store, _ := r.adminStore()
	var found ops.Failures
	r.await("two keys with two waiting events each", func() bool {
		var err error
		found, err = ops.ReadFailures(t.Context(), store)
		require.NoError(t, err)
		keys, two := found.Keys, event.Count{Value: 2, Exact: true}
		return len(keys) == 2 && keys[0].Waiting == two && keys[1].Waiting == two && keys[0].Head.State == "DEAD" && keys[1].Head.State == "DEAD"
	})
	causes := found.Causes
	require.True(t, found.CausesComplete)
	require.Len(t, causes, 1)
	require.Contains(t, causes[0].Remedy, "create it")
	require.Len(t, r.listRows(store, event.Filter{States: []event.State{event.StateFailed, event.StateDead}, Error: causes[0].Match}), 2)
}

func TestConsoleDeadLetterActionsMatchTheirCommands(t *testing.T) {
	tier.Full(t)
	r := newRig(t, onPostgres)
	r.ownTable()
	r.createTopic(r.name+".dead", 2, nil)
	r.createTopic(r.name+".replay", 2, nil)
	var offsets kadm.Offsets
	offsets.AddOffset(r.name, 0, 0, -1)
	require.NoError(t, r.admin.CommitAllOffsets(t.Context(), r.name, offsets))
	t.Cleanup(func() { _, _ = r.admin.DeleteGroup(context.Background(), r.name) })
	client := r.kafkaClient()
	for _, id := range []string{"e1", "e2", "e3"} {
		require.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: r.name + ".dead", Key: []byte("k"), Headers: []kgo.RecordHeader{
			{Key: consumer.HeaderGroup, Value: []byte(r.name)}, {Key: consumer.HeaderTopic, Value: []byte(r.name)},
			{Key: consumer.HeaderEventID, Value: []byte(id)}, {Key: consumer.HeaderClass, Value: []byte("permanent")},
		}}).FirstErr())
	}
	api := r.startActionsAPI()
	replay, discard := "replay-letters?id=e2&group="+r.name, "discard-letters?group="+r.name
	require.Contains(t, r.paste(api.call("GET", "actions/"+replay, "").Command+" --dry-run"), "2 records would be replayed")
	require.Equal(t, 2, api.act(replay, 2).Done)
	require.Contains(t, r.paste(api.call("GET", "actions/"+discard, "").Command+" --dry-run"), "1 record would be discarded")
	require.Equal(t, 1, api.act(discard, 1).Done)
	require.Contains(t, r.ok("deadletters", "show", "--group", r.name, "e1"), "by alice")
}
