package e2e

import (
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// checkQuietTopic starts a relay that has published nothing, after newer events have gone to another topic.
func checkQuietTopic(t *testing.T, r *rig, newer int, drain func()) {
	group := r.name + "-points"
	r.set("topic", r.name+"${aggregate_type}")
	r.createTopic(r.name+"Order", 1, nil)
	r.createTopic(r.name+"Quiet", 1, nil)
	r.createTopic(group+".dead", 1, nil)
	r.exec("INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload) VALUES ('old', 'Quiet', 'a', 'Created', '{}')")
	r.insert(newer, 10)
	drain()

	client := r.kafkaClient()
	defer client.Close()
	dead := &kgo.Record{Topic: group + ".dead", Key: []byte("a")}
	for name, value := range map[string]string{consumer.HeaderGroup: group, consumer.HeaderTopic: r.name + "Quiet",
		consumer.HeaderEventID: "old", consumer.HeaderClass: "permanent"} {
		dead.Headers = append(dead.Headers, kgo.RecordHeader{Key: name, Value: []byte(value)})
	}
	require.NoError(t, client.ProduceSync(t.Context(), dead).FirstErr())
	offsets := kadm.OffsetsFromRecords(kgo.Record{Topic: r.name + "Quiet"})
	r.await("the commit", func() bool { return r.admin.CommitAllOffsets(t.Context(), group, offsets) == nil })

	r.addOperator()
	p := r.start("run")
	r.await("the group", func() bool {
		return strings.Contains(p.asOperator(http.MethodGet, "/api/v1/consumers", "", http.StatusOK), group)
	})
	require.Contains(t, p.asOperator(http.MethodGet, "/api/v1/deadletters?group="+group, "", http.StatusOK), `"event_id":"old"`)
	require.Zero(t, p.stop())
}

func TestConsole_ShowsTheGroupOfAQuietTopicAfterARestart(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		r.ownTable()
		checkQuietTopic(t, r, 10_001, func() { r.ok("run", "--until-drained") })
	})
}

func TestConsole_ShowsTheGroupOfAQuietTopicInLogOnlyMode(t *testing.T) {
	eachLogRelay(t, nil, func(t *testing.T, r *rig) {
		r.ownTable()
		r.drainLog()
		checkQuietTopic(t, r, 200, func() { r.drainLog() })
	})
}
